import {
  newOperatorKey,
  newSecret,
  type OperatorKey,
  readOperatorKey,
  signRequest,
  tokenPrimitives,
} from '../components/keys.ts'
import { encodeCanonical } from '../core/model/codec.ts'
import type { RelayAddress } from '../core/model/relay.ts'
import { relayMultiaddr } from '../core/model/relay.ts'
import type { BootstrapSetting, ClusterSpec } from '../core/model/spec.ts'
import { defaultSpec } from '../core/model/spec.ts'
import type { Settings, SettingsRequest } from '../core/model/settings.ts'
import type { NodeId } from '../core/model/ids.ts'
import type {
  KeepStatement,
  RemoveStatement,
  SignedStatement,
  SpecStatement,
  Statement,
  WithoutStatement,
} from '../core/model/statement.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { relayKeyOf } from '../core/token/relay-key.ts'
import { formatToken, parseToken } from '../core/token/text.ts'
import type { NetworkToken, TokenFormat, TokenSummary } from '../core/token/token.ts'
import { summarize } from '../core/token/token.ts'
import { MusterError } from '../errors/index.ts'
import type { IdentityResource, MemberItem, SignedRequestBody, SpecResource } from '../api/resources.ts'
import { hex } from '../core/model/bytes.ts'
import { basesOf, type ReportedSettings } from './settings-request.ts'

export type { OperatorKey } from '../components/keys.ts'
export { changePassphrase, newOperatorKey, readOperatorKey, writeOperatorKey } from '../components/keys.ts'

// Creates networks and signs requests. Needs no running agent.

/** What a new token contains besides its secret. */
export interface NetworkOptions {
  readonly name: string
  readonly addresses4?: string
  /** Multiaddrs of peers to contact first. */
  readonly peers?: readonly string[]
  /** Servers that run `muster relay`. */
  readonly relays?: readonly RelayAddress[]
  readonly bootstrap?: BootstrapSetting
  readonly controlPlane?: number
  /** Write the token in its compact form. */
  readonly isShort?: boolean
}

/** A new network: its token's text, what may be shown of it, and the operator's key pair. */
export interface NewNetwork {
  readonly token: string
  readonly summary: TokenSummary
  /** Its private part must not be kept on a node. */
  readonly operatorKey: OperatorKey
}

/** Creates a token with a new secret, and a new operator key. Throws `CodecError` if a token cannot hold the options. */
export function newNetwork(options: NetworkOptions): NewNetwork {
  const operatorKey = newOperatorKey()
  const document: NetworkToken = {
    version: 1,
    name: options.name,
    secret: newSecret(),
    operatorKey: operatorKey.publicKey,
    addresses4: options.addresses4 ?? defaultSpec.addresses.ipv4,
    bootstrapPeers: [...(options.peers ?? []), ...(options.relays ?? []).map(relayMultiaddr)],
    ...(options.bootstrap === undefined ? {} : { bootstrap: options.bootstrap }),
    ...(options.controlPlane === undefined ? {} : { controlPlane: options.controlPlane }),
  }
  const token = formatToken(document, tokenPrimitives, options.isShort === true ? 'muster2' : 'muster1')
  return { token, summary: summarize(document, tokenPrimitives), operatorKey }
}

/** The parts of a token that may be shown, and its format. Throws ERR_TOKEN_*. */
export function inspectToken(text: string): TokenSummary & { readonly format: TokenFormat } {
  const parsed = parseToken(text, tokenPrimitives)
  if (!parsed.ok) throw new MusterError(parsed.code, { detail: parsed.detail })
  return { ...summarize(parsed.token, tokenPrimitives), format: parsed.format }
}

/** The key with which a `muster relay` serves a token's network, in hex. */
export function relayKeyText(token: NetworkToken): string {
  return hex(relayKeyOf(keysOf(token, tokenPrimitives), tokenPrimitives))
}

/** Serial of the latest spec request that the node knows of, applied or not. The next one needs a higher serial. */
export function newestSerial({ operatorSerial, ordered }: SpecResource): number {
  return Math.max(operatorSerial, ordered?.serial ?? 0)
}

/** Signs a request for a new spec. Throws ERR_OPERATOR_KEY, also for another cluster's key. */
export async function specRequest(
  key: KeyFile,
  current: SpecResource,
  spec: ClusterSpec,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId } = current
  const statement: SpecStatement = {
    kind: 'spec',
    networkId,
    epoch,
    clusterId,
    serial: newestSerial(current) + 1,
    spec,
  }
  const { ordered } = current
  const settings = {
    kind: 'spec',
    serial: newestSerial(current),
    spec: ordered?.spec ?? current.spec,
  } as const
  return signedSettings(key, current, statement, { ...current, settings, isPending: Boolean(ordered) })
}

/** Signs a request that a node keeps its identity, valid for this run of its agent. Throws ERR_OPERATOR_KEY. */
export function keepRequest(key: KeyFile, current: IdentityResource): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId, nodeId, boot } = current
  const statement: KeepStatement = { kind: 'keep', networkId, epoch, clusterId, subject: nodeId, boot }
  return signedRequest(key, current, statement)
}

/** Signs a request to remove a dead node. It is void if the node has come back since. Throws ERR_OPERATOR_KEY. */
export function removeRequest(
  key: KeyFile,
  current: SpecResource,
  dead: Pick<MemberItem, 'nodeId' | 'incarnation'>,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId } = current
  const { nodeId: subject, incarnation } = dead
  const statement: RemoveStatement = { kind: 'remove', networkId, epoch, clusterId, subject, incarnation }
  return signedRequest(key, current, statement)
}

/** Signs a request to bootstrap the cluster without these nodes. Throws ERR_OPERATOR_KEY. */
export function withoutRequest(
  key: KeyFile,
  current: SpecResource,
  without: readonly NodeId[],
): Promise<SignedRequestBody> {
  // A later request replaces an earlier one. The operator's clock decides which is later.
  const serial = Math.floor(Date.now() / 1_000)
  const statement: WithoutStatement = { kind: 'without', networkId: current.networkId, serial, without }
  return signedRequest(key, current, statement)
}

/** The operator keys, as the API reports them. */
interface Operators {
  /** The key that the cluster was bootstrapped with; `none` if it has none. */
  readonly operatorKey: string
  /** All keys that may sign. Default: only `operatorKey`. */
  readonly operators?: readonly string[]
}

/** The public operator keys, in hexadecimal. */
function operatorsOf({ operatorKey, operators = [operatorKey] }: Operators): readonly string[] {
  return operators.filter((key) => key !== 'none')
}

export type ReviewRequest = (request: SettingsRequest, reported: Settings, signer: string) => Promise<void>

/** The file of an operator key. Asks for its passphrase at most once, however many requests the key signs. */
export class KeyFile {
  readonly path: string
  readonly #passphrase: () => Promise<string>
  /** Shows the operator a request that is not bound to the reported settings, before it is signed. Throws to refuse it. */
  readonly review: ReviewRequest
  #key: Promise<OperatorKey> | undefined

  /** @param passphrase asks for the passphrase; not called for a key without one */
  constructor(
    path: string,
    passphrase: () => Promise<string>,
    review: ReviewRequest = () => Promise.reject(new MusterError('ERR_NOT_CONFIRMED')),
  ) {
    this.review = review
    this.path = path
    this.#passphrase = passphrase
  }

  /** The key pair, if it is one of these. Throws ERR_OPERATOR_KEY, ERR_PASSPHRASE. */
  async open(operators: readonly string[]): Promise<OperatorKey> {
    const stored = await readOperatorKey(this.path)
    if (!operators.includes(stored.publicKey)) {
      throw new MusterError('ERR_OPERATOR_KEY', {
        detail: `${this.path} is not an operator key of this cluster`,
      })
    }
    this.#key ??= stored.open(this.#passphrase).catch((error: unknown) => {
      // A client that keeps running asks again after a mistyped passphrase.
      this.#key = undefined
      throw error
    })
    return this.#key
  }
}

/**
 * Signs a request with one of the cluster's operator keys. Throws ERR_OPERATOR_KEY, ERR_PASSPHRASE.
 */
export async function signedRequest(
  key: KeyFile,
  current: Operators,
  statement: Statement,
): Promise<SignedRequestBody> {
  const { privateKeyText } = await key.open(operatorsOf(current))
  const signed: SignedStatement = { statement, ...signRequest(privateKeyText, statement) }
  return { signed: Buffer.from(encodeCanonical(signed)).toString('hex') }
}

const unboundSerialMax = 2 ** 31

/** Signs a request that changes settings: bound to those that the node reported, or else after the operator has seen it. */
export async function signedSettings(
  key: KeyFile,
  current: Operators,
  request: SettingsRequest,
  reported: ReportedSettings,
): Promise<SignedRequestBody> {
  const { privateKeyText, publicKey } = await key.open(operatorsOf(current))
  const bases = basesOf(reported, privateKeyText)
  // Serials count requests. With the highest one, the settings could never change again.
  if (bases === undefined && !(request.serial <= unboundSerialMax))
    throw new MusterError('ERR_ORDER_REFUSED', {
      detail: `the node reports ${request.serial - 1} earlier requests, which is implausible`,
    })
  if (bases === undefined) await key.review(request, reported.settings, publicKey)
  return signedRequest(key, current, bases === undefined ? request : { ...request, bases })
}
