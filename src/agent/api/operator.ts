import {
  newOperatorKey,
  newSecret,
  type OperatorKey,
  readOperatorKey,
  signRequest,
  tokenPrimitives,
} from '../../components/keys.ts'
import { encodeCanonical } from '../../core/model/codec.ts'
import type { BootstrapSetting, ClusterSpec } from '../../core/model/spec.ts'
import { defaultSpec } from '../../core/model/spec.ts'
import type { Settings, SettingsRequest } from '../../core/model/settings.ts'
import type { NodeId } from '../../core/model/ids.ts'
import type {
  KeepStatement,
  RemoveStatement,
  SignedStatement,
  SpecStatement,
  Statement,
  WithoutStatement,
} from '../../core/model/statement.ts'
import { formatToken, parseToken } from '../../core/token/text.ts'
import type { TokenFormat } from '../../core/token/text.ts'
import type { NetworkToken, TokenSummary } from '../../core/token/token.ts'
import { summarize } from '../../core/token/token.ts'
import { MusterError } from '../../errors/index.ts'
import type { IdentityResource, MemberItem, SignedRequestBody, SpecResource } from '../../api/resources.ts'
import { basesOf, type ReportedSettings } from './settings-request.ts'

export type { OperatorKey } from '../../components/keys.ts'
export { changePassphrase, newOperatorKey, readOperatorKey, writeOperatorKey } from '../../components/keys.ts'

// The operator's side of the API: creates networks and signs orders. Needs no running agent.

/** What a new token contains besides its secret. */
export interface NetworkWishes {
  readonly name: string
  readonly addresses4?: string
  /** Multiaddrs of machines to ask first. */
  readonly peers?: readonly string[]
  readonly bootstrap?: BootstrapSetting
  readonly controlPlane?: number
  /** Write the token in its compact form, which muster 0.1.0 cannot read. */
  readonly isShort?: boolean
}

/** A new network: its token's text, what may be shown of it, and the operator's key pair. */
export interface NewNetwork {
  readonly token: string
  readonly summary: TokenSummary
  /** Its private part must not be kept on a node. */
  readonly operatorKey: OperatorKey
}

/** Creates a token with a new secret, and a new operator key. Throws `CodecError` if a token cannot hold the wishes. */
export function newNetwork(wishes: NetworkWishes): NewNetwork {
  const operatorKey = newOperatorKey()
  const document: NetworkToken = {
    version: 1,
    name: wishes.name,
    secret: newSecret(),
    operatorKey: operatorKey.publicKey,
    addresses4: wishes.addresses4 ?? defaultSpec.addresses.ipv4,
    bootstrapPeers: wishes.peers ?? [],
    ...(wishes.bootstrap === undefined ? {} : { bootstrap: wishes.bootstrap }),
    ...(wishes.controlPlane === undefined ? {} : { controlPlane: wishes.controlPlane }),
  }
  const token = formatToken(document, tokenPrimitives, wishes.isShort === true ? 'muster2' : 'muster1')
  return { token, summary: summarize(document, tokenPrimitives), operatorKey }
}

/** The parts of a token that may be shown, and its format. Throws ERR_TOKEN_*. */
export function inspectToken(text: string): TokenSummary & { readonly format: TokenFormat } {
  const parsed = parseToken(text, tokenPrimitives)
  if (!parsed.ok) throw new MusterError(parsed.code, { detail: parsed.detail })
  return { ...summarize(parsed.token, tokenPrimitives), format: parsed.format }
}

/** Serial of the last spec order that this node knows of, carried out or not. The next one must have a greater one. */
export function newestSerial({ operatorSerial, ordered }: SpecResource): number {
  return Math.max(operatorSerial, ordered?.serial ?? 0)
}

/** An order for a new spec, signed with the key in a file. Throws ERR_OPERATOR_KEY, also for another cluster's key. */
export async function specRequest(
  key: string | KeyFile,
  present: SpecResource,
  spec: ClusterSpec,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId } = present
  const statement: SpecStatement = {
    kind: 'spec',
    networkId,
    epoch,
    clusterId,
    serial: newestSerial(present) + 1,
    spec,
  }
  const { ordered } = present
  const settings = {
    kind: 'spec',
    serial: newestSerial(present),
    spec: ordered?.spec ?? present.spec,
  } as const
  return signedSettings(key, present, statement, { ...present, settings, isPending: Boolean(ordered) })
}

/** An order that a node keeps its key, valid for this start of its agent. Throws ERR_OPERATOR_KEY. */
export function keepRequest(key: string | KeyFile, present: IdentityResource): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId, nodeId, boot } = present
  const statement: KeepStatement = { kind: 'keep', networkId, epoch, clusterId, subject: nodeId, boot }
  return signedRequest(key, present, statement)
}

/** An order to remove a dead machine; void if the machine has come back since. Throws ERR_OPERATOR_KEY. */
export function removeRequest(
  key: string | KeyFile,
  present: SpecResource,
  dead: Pick<MemberItem, 'nodeId' | 'incarnation'>,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId } = present
  const { nodeId: subject, incarnation } = dead
  const statement: RemoveStatement = { kind: 'remove', networkId, epoch, clusterId, subject, incarnation }
  return signedRequest(key, present, statement)
}

/** An order to found the cluster without these nodes. Throws ERR_OPERATOR_KEY. */
export function withoutRequest(
  key: string | KeyFile,
  present: SpecResource,
  without: readonly NodeId[],
): Promise<SignedRequestBody> {
  // A later order replaces an earlier one. The clock of the operator's machine says which is later.
  const serial = Math.floor(Date.now() / 1_000)
  const statement: WithoutStatement = { kind: 'without', networkId: present.networkId, serial, without }
  return signedRequest(key, present, statement)
}

/** Who may sign orders, as the API says it. */
interface Operators {
  /** The key of the founding. `none`: the cluster has none, and nobody may. */
  readonly operatorKey: string
  /** All keys that may sign. Agents of version 0.2.0 leave it out: then `operatorKey` alone may. */
  readonly operators?: readonly string[]
}

/** Public keys that may sign orders, in hex. */
export function operatorsOf({ operatorKey, operators = [operatorKey] }: Operators): readonly string[] {
  return operators.filter((key) => key !== 'none')
}

export type ReviewRequest = (request: SettingsRequest, reported: Settings, signer: string) => Promise<void>

/** The file of an operator key. Asks for its passphrase at most once, however many orders the key signs. */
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
    review: ReviewRequest = async () => undefined,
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
        detail: `${this.path} is not the key of this cluster's operator`,
      })
    }
    this.#key ??= stored.open(this.#passphrase)
    return this.#key
  }
}

/**
 * Signs an order with an operator key, which must be one of those that may sign. Throws ERR_OPERATOR_KEY, ERR_PASSPHRASE.
 * @param key the path of a key without a passphrase, or a `KeyFile`
 */
export async function signedRequest(
  key: string | KeyFile,
  present: Operators,
  statement: Statement,
): Promise<SignedRequestBody> {
  const { privateKeyText } = await keyFileOf(key).open(operatorsOf(present))
  const signed: SignedStatement = { statement, ...signRequest(privateKeyText, statement) }
  return { signed: Buffer.from(encodeCanonical(signed)).toString('hex') }
}

const unboundSerialMax = 2 ** 31

/** Signs a request that changes settings: bound to those that the node reported, or else after the operator has seen it. */
export async function signedSettings(
  key: string | KeyFile,
  present: Operators,
  request: SettingsRequest,
  reported: ReportedSettings,
): Promise<SignedRequestBody> {
  const file = keyFileOf(key)
  const { privateKeyText, publicKey } = await file.open(operatorsOf(present))
  const bases = basesOf(reported, privateKeyText)
  // Serials count requests. With the highest one, the settings could never change again.
  if (bases === undefined && !(request.serial <= unboundSerialMax))
    throw new MusterError('ERR_ORDER_REFUSED', {
      detail: `the node reports ${request.serial - 1} earlier requests, which cannot be true`,
    })
  if (bases === undefined) await file.review(request, reported.settings, publicKey)
  return signedRequest(file, present, bases === undefined ? request : { ...request, bases })
}

function keyFileOf(key: string | KeyFile): KeyFile {
  return typeof key === 'string' ? new KeyFile(key, () => noPassphrase(key)) : key
}

function noPassphrase(path: string): Promise<string> {
  return Promise.reject(new MusterError('ERR_PASSPHRASE', { path, detail: 'nobody can be asked for it' }))
}
