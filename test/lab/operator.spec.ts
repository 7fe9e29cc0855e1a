// Proves that a lab whose hosts need the operator's leave gives it to each, as soon as its agent answers.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import type { SignedRequestBody } from '../../src/api/resources.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { socketOf } from '../../src/lab/hosts.ts'
import { admitHost, operatorKeyOf } from '../../src/lab/operator.ts'
import type { LabHost, LabState } from '../../src/lab/state.ts'
import { FakeAgent } from '../cli/fake-agent.ts'

it('a host is let in by an order for its own id', async () => {
  const agent = new FakeAgent()
  const { operatorKey } = newNetwork({ name: 'lab' })
  const state = { directory: agent.directory } as LabState
  const host = { name: 'h1', root: join(agent.directory, 'h1') } as LabHost
  writeFileSync(operatorKeyOf(state), `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
  mkdirSync(dirname(socketOf(host)), { recursive: true })
  symlinkSync(agent.socket, socketOf(host))
  const operators = [operatorKey.publicKey]
  const nodeId = `12D3KooW${'a'.repeat(44)}`
  agent.answer({
    '/v1/access': { networkId: '1'.repeat(64), operators, self: { nodeId } },
    '/v1/order': { accepted: true, reason: '', message: '' },
  })
  const done = admitHost(state, host)
  await sleep(100)
  await agent.listen()
  await done
  await agent.close()
  const sent = agent.requests.flatMap(({ url, body }) => (url === '/v1/order' ? [body] : []))
  expect(sent).toHaveLength(1)
  const { signed } = JSON.parse(sent[0]!) as SignedRequestBody
  expect(decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex'))).toMatchObject({
    statement: { kind: 'admit', subject: nodeId },
    signer: operatorKey.publicKey,
  })
})
