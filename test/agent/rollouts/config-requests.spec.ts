// Proves that whoever can write the Secret gets no file onto a node: anybody can encrypt for a server.
import { expect, it } from 'vitest'
import { isSignedByOperator } from '../../../src/adapters/crypto.ts'
import {
  ConfigRequests,
  type ConfigRequestsInit,
} from '../../../src/agent/features/rollout-object/config-requests.ts'
import { digest, newOperatorKey, signRequest } from '../../../src/components/keys.ts'
import { encodeCanonical } from '../../../src/core/model/codec.ts'
import { rolloutOf, rolloutSettingsOf } from '../../../src/core/model/rollout.ts'
import { configRelease } from '../../../src/os/site-config/config-release.ts'

const operator = newOperatorKey()
const site = {
  networkId: '1'.repeat(64),
  clusterId: 'c'.repeat(32),
  epoch: 1,
  ...rolloutSettingsOf(rolloutOf({})),
}
const signedText = '#cloud-config\nhostname: shop\n'

/** Looks at the Secret twice. Returns the message, and what was done. */
async function offer({ key = operator, text = signedText, request = {} }) {
  const statement = {
    ...site,
    kind: 'rollout',
    serial: 4,
    generation: 9,
    config: configRelease(signedText, 'noon').release,
    ...request,
  }
  const { signer, signature } = signRequest(key.privateKeyText, statement)
  const signed = Buffer.from(encodeCanonical({ statement, signer, signature })).toString('hex')
  const done: string[] = []
  const requests = new ConfigRequests({
    kubernetes: {
      rollouts: { findConfigSecret: async () => ({ uid: 'u' }), readConfigSecret: async () => Buffer.of(1) },
    },
    backupFiles: { unwrap: async () => Buffer.from(JSON.stringify({ signed, text })) },
    progress: () => ({ ...site, serial: 3, applied: 3, operators: [operator.publicKey] }),
    glance: () => ({ chain: { newest: { plan: { header: {}, body: {} } } } }),
    crypto: { digest, verifyOperator: isSignedByOperator },
    time: { now: () => 0 },
    system: { receive: async () => done.push('staged') },
    agent: { request: async () => ({ accepted: done.push('submitted') > 0 }) },
    events: { record: () => undefined },
  } as unknown as ConfigRequestsInit)
  await requests.check()
  return [(await requests.check())?.message, ...done]
}

it('stages a genuine request, and submits it once', async () => {
  expect(await offer({})).toEqual([undefined, 'staged', 'submitted'])
})

it.each([
  ['not signed by an operator key', { key: newOperatorKey() }],
  ['not a configuration with its signature', { text: `${signedText}runcmd: [id]\n` }],
  ['another cluster', { request: { clusterId: 'd'.repeat(32) } }],
  ['before a restore', { request: { epoch: 0 } }],
  ['stale', { request: { serial: 3 } }],
  ['stale', { request: { bases: ['2'.repeat(64)] } }],
])('stages nothing, and says: %s', async (words, change) => {
  expect(await offer(change)).toEqual([expect.stringContaining(words)])
})
