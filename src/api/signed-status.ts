import { createPrivateKey, createPublicKey, hkdfSync, type KeyObject, sign, verify } from 'node:crypto'
import { promisify } from 'node:util'
import {
  boolean,
  type Codec,
  decodeTree,
  integer,
  list,
  nullable,
  oneOf,
  ownState,
  pattern,
} from '../core/model/codec.ts'
import { parseJson } from '../core/model/json.ts'
import { orElse } from '../core/model/or-else.ts'
import type { SiteStatus } from './fleet-resources.ts'
import {
  codeCodec,
  lineCodec,
  listMax,
  sentenceLengthMax,
  timeCodec,
  wordLengthMax,
} from './report-limits.ts'

// A site's status as it is stored: {"signature":"HEX","status":JSON}. The signature covers the very bytes of that JSON, so
// nothing is parsed before it is verified. Readers skip keys that they do not know.

export const statusLimits = { bytes: 524_288, nodes: 1_024, releases: 128 } as const

const label = 'muster/fleet-status/1'
const envelope = /^\{"signature":"([0-9a-f]{128})","status":(.*)\}\n$/s
/** What precedes the seed of an Ed25519 key in PKCS #8. */
const seedPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')

const verifyInPool = promisify(verify)

const word = lineCodec(wordLengthMax)
const sentence = lineCodec(sentenceLengthMax)

const statusCodec: Codec<SiteStatus> = ownState({
  timeMs: timeCodec,
  intervalMs: integer(1, 3_600_000),
  cluster: word,
  writer: word,
  nodes: list(
    ownState({
      name: word,
      role: word,
      isOnline: boolean,
      isReady: boolean,
      version: word,
      k3sVersion: word,
      imageVersion: word,
    }),
    statusLimits.nodes,
  ),
  releases: list(
    ownState({
      application: word,
      versions: list(word, listMax),
      ids: list(pattern(/^[0-9a-f]{16,64}$/, 'an id'), listMax),
      channel: sentence,
      healthyMs: integer(),
    }),
    statusLimits.releases,
  ),
  problems: list(
    ownState({
      name: codeCodec,
      severity: oneOf('critical', 'warning'),
      node: word,
      message: sentence,
      hint: sentence,
    }),
    listMax,
  ),
  isUpdating: boolean,
  setback: sentence,
  backupMs: nullable(timeCodec),
})

/** Sites may share a folder. The name outlasts a restore and a new token, and no backup's begins like it. */
export function statusName(networkId: string): string {
  return `muster-status-${networkId.slice(0, 16)}.json`
}

/** The public key for a token's secret, in hexadecimal. */
export function statusKeyOf(secret: Uint8Array): string {
  return createPublicKey(privateKeyOf(secret))
    .export({ type: 'spki', format: 'der' })
    .subarray(-32)
    .toString('hex')
}

export function signStatus(status: SiteStatus, secret: Uint8Array): Buffer {
  const json = JSON.stringify(status)
  const signature = sign(null, Buffer.from(label + json), privateKeyOf(secret)).toString('hex')
  return Buffer.from(`{"signature":"${signature}","status":${json}}\n`)
}

/** Verifies on the thread pool, while the next statuses arrive. @param key as `statusKeyOf` returns it */
export async function verifyStatus(
  stored: Buffer,
  key: string,
): Promise<SiteStatus | 'malformed' | 'forged'> {
  const [, signature, json] = envelope.exec(stored.toString()) ?? []
  if (signature === undefined || json === undefined) return 'malformed'
  const jwk = { kty: 'OKP', crv: 'Ed25519', x: Buffer.from(key, 'hex').toString('base64url') }
  const publicKey = createPublicKey({ key: jwk, format: 'jwk' })
  if (!(await verifyInPool(null, Buffer.from(label + json), publicKey, Buffer.from(signature, 'hex'))))
    return 'forged'
  return orElse(() => decodeTree(statusCodec, parseJson(json)), undefined) ?? 'malformed'
}

function privateKeyOf(secret: Uint8Array): KeyObject {
  const seed = Buffer.from(hkdfSync('sha256', secret, label, 'signing key', 32))
  return createPrivateKey({ key: Buffer.concat([seedPrefix, seed]), format: 'der', type: 'pkcs8' })
}
