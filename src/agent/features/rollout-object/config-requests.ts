import type { RolloutResource } from '../../../api/resources.ts'
import type { ConfigRequest } from '../../../components/config-request.ts'
import { configSecret } from '../../../components/kubernetes.ts'
import { configRelease } from '../../../components/site-config.ts'
import { isOperatorRequest } from '../../../core/model/crypto.ts'
import { orElse } from '../../../core/model/or-else.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { isStale } from '../../../core/model/settings.ts'
import type { RolloutStatement, SignedStatement } from '../../../core/model/statement.ts'
import { hasCode, messageOf } from '../../../errors/index.ts'
import { decodeSigned } from '../../api/read-request.ts'
import { acceptedOrThrow } from '../../api/respond.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { EventsFeature } from '../events/index.ts'
import type { ReleaseController } from '../rollouts/release-controller.ts'
import type { Finding } from './choice.ts'

export interface ConfigRequestsInit extends Uses<
  'kubernetes' | 'agent' | 'glance' | 'crypto' | 'time' | 'signal' | 'backupFiles'
> {
  readonly progress: () => RolloutResource
  readonly system: Pick<ReleaseController, 'receive'>
  readonly events: Pick<EventsFeature, 'record'>
}

const retryMs = 30_000

function finding(reason: 'RequestRefused' | 'RequestStale' | 'Pending', text: string): Finding {
  return {
    reason,
    message: `The request in the Secret ${configSecret.namespace}/${configSecret.name} ${text.replace(/\.$/, '')}.`,
  }
}

/** Does with an exported request what `muster config apply` does from a laptop. */
export class ConfigRequests {
  readonly #init: ConfigRequestsInit
  /** Staging interrupts this node's download, so a refused request is tried again only when something has changed. */
  #last: { readonly about: string; readonly until: number; readonly found: Finding | null } | undefined

  constructor(init: ConfigRequestsInit) {
    this.#init = init
  }

  /** Submits the request if it is due. Returns why the site does not have it; null: it does, or there is none. */
  async check(): Promise<Finding | null | undefined> {
    const { kubernetes, progress, time } = this.#init
    const secret = await kubernetes.rollouts.findConfigSecret()
    if (!secret) return secret
    const { config, serial, applied, operators } = progress()
    // A server that has joined since cannot decrypt it.
    if (config !== null && config.version === secret.annotations?.[configSecret.versionKey]) return null
    const about = [secret.uid, secret.resourceVersion, serial, applied, ...operators].join()
    if (this.#last?.about === about && time.now() < this.#last.until) return this.#last.found
    const sealed = await kubernetes.rollouts.readConfigSecret()
    if (!sealed) return sealed
    const found = await this.#submit(sealed).catch((error: unknown) =>
      finding(
        hasCode(error, 'ERR_CONFIG_RELEASE') ? 'RequestRefused' : 'Pending',
        `was not applied. ${messageOf(error)}`,
      ),
    )
    this.#last = {
      about,
      found,
      until: found?.reason === 'Pending' ? time.now() + retryMs : Number.POSITIVE_INFINITY,
    }
    return found
  }

  async #submit(sealed: Buffer): Promise<Finding | null> {
    const { backupFiles, system, agent, events, signal, progress } = this.#init
    const plain = await backupFiles.unwrap(sealed.toString('hex'))
    if (plain === undefined)
      return finding('RequestRefused', 'cannot be decrypted: it is damaged, or was made for other servers')
    const opened = orElse(() => parse(plain), undefined)
    if (opened === undefined) return finding('RequestRefused', 'is not a configuration with its signature')
    const { signed, request, chunks } = opened
    if (sameData(progress().config, request.config)) return null
    // A file that needs no reboot takes effect when it is staged, so the core's own check would come too late.
    const refusal = this.#refusalOf(request, signed)
    if (refusal !== undefined) return refusal
    await system.receive(
      { image: null, config: request.config },
      { fetch: async (chunk) => chunks.get(chunk)!, onProgress: () => undefined, signal },
    )
    acceptedOrThrow(await agent.request({ kind: 'order', signed, tickets: [] }, () => true))
    events.record((recorder) => recorder.request(signed))
    return null
  }

  #refusalOf(request: RolloutStatement, signed: SignedStatement): Finding | undefined {
    const { progress, crypto, glance } = this.#init
    const { operators, networkId, clusterId, epoch, serial } = progress()
    if (request.networkId !== networkId || request.clusterId !== clusterId)
      return finding('RequestRefused', 'was made for another cluster')
    if (!isOperatorRequest({ operators, crypto }, 'muster/order/1', request, signed))
      return finding('RequestRefused', 'is not signed by an operator key of this site')
    if (request.epoch !== epoch) return finding('RequestStale', 'was signed before a restore or a recovery')
    if (request.serial !== serial + 1 || isStale(request, glance().chain.newest!.plan, crypto))
      return finding('RequestStale', 'is stale: another rollout or request has come since it was signed')
    return undefined
  }
}

/** Undefined, or an error, unless the request names exactly the text beside it. */
function parse(plain: Uint8Array):
  | {
      readonly signed: SignedStatement
      readonly request: RolloutStatement
      readonly chunks: ReadonlyMap<string, Uint8Array>
    }
  | undefined {
  const content = JSON.parse(Buffer.from(plain).toString()) as ConfigRequest
  const signed = decodeSigned(content.signed)
  const { statement: request } = signed
  if (request.kind !== 'rollout' || request.config === null) return undefined
  const { release, chunks } = configRelease(content.text, request.config.version)
  return sameData(release, request.config) ? { signed, request, chunks } : undefined
}
