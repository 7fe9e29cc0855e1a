import type { BackupFiles, ManifestDraft } from '../../../components/backups.ts'
import { isInPlan } from '../../../core/backups/manifest.ts'
import { choicesOfCharter } from '../../../core/k3s/charter-choices.ts'
import { k3sRecordCodec } from '../../../core/k3s/record.ts'
import type { DataOrigin, K3sSecrets } from '../../../core/k3s/types.ts'
import { accessOf } from '../../../core/model/access.ts'
import { decodeTree } from '../../../core/model/codec.ts'
import type { Crypto } from '../../../core/model/crypto.ts'
import { historyOf } from '../../../core/model/epoch.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { levelOf } from '../../../core/model/level.ts'
import { membersById } from '../../../core/model/member.ts'
import { planHash } from '../../../core/model/plan-hash.ts'
import type { CertifiedPlan, ClusterPlan } from '../../../core/model/plan.ts'
import { assignmentOf } from '../../../core/model/plan.ts'
import type { RecoveryRecord } from '../../../core/model/recovery-record.ts'
import { rolloutOf } from '../../../core/model/rollout.ts'
import type { NodeGlance } from '../../../core/node.ts'
import type { Distribution, Store } from '../../../core/ports.ts'
import { messageOf, MusterError } from '../../../errors/index.ts'
import type { Uses } from '../../runtime/feature.ts'

export interface SealerInit extends Uses<'time' | 'crypto'> {
  readonly files: Pick<BackupFiles, 'seal'>
  readonly distribution: Pick<Distribution, 'snapshot'>
  /** Has the passwords of k3s. */
  readonly state: Pick<Store, 'load'>
  readonly siteConfig: () => Promise<string | undefined>
  readonly recoveryKeys?: () => readonly RecoveryRecord[]
  readonly view: () => NodeGlance
}

type Sealed = Awaited<ReturnType<BackupFiles['seal']>>
type Position = Pick<
  ManifestDraft,
  'clusterId' | 'epoch' | 'origin' | 'revision' | 'serial' | 'elapsedSeconds' | 'isPinned'
>

/** Gathers what belongs into a backup, and seals it. Throws a `MusterError`. */
export class Sealer {
  readonly #init: SealerInit

  constructor(init: SealerInit) {
    this.#init = init
  }

  /** Backs up the running etcd of this server. */
  take(counters: Pick<Position, 'serial' | 'elapsedSeconds'>, signal: AbortSignal): Promise<Sealed> {
    return coded(async () => {
      const certified = this.#plan()
      const { header, body } = certified.plan
      const secrets = await this.#secretsOf(certified.plan)
      const snapshot = await this.#init.distribution.snapshot?.(signal)
      if (snapshot === undefined) throw failed('etcd has no quorum, or does not respond')
      const now = this.#plan().plan
      if (historyOf(now.header) !== historyOf(header) || now.body.caHash !== body.caHash)
        throw failed('the cluster is being restored')
      const { clusterId, epoch, origin = '' } = header
      const position = { ...counters, clusterId, epoch, origin, revision: snapshot.revision, isPinned: false }
      return this.#seal(certified, position, secrets, snapshot.parts)
    })
  }

  /** Seals the database of a stopped server as a pinned backup. */
  aside(snapshot: AsyncIterable<Uint8Array>, about: DataOrigin, serial: number): Promise<Sealed> {
    return coded(() => {
      const certified = this.#plan()
      if (!isInPlan(certified.plan, this.#init.view().membership.self))
        throw failed('this node is not in the plan')
      const { clusterId, epoch, secrets } = about
      const position = {
        clusterId,
        epoch,
        origin: '',
        serial,
        revision: 0,
        elapsedSeconds: 0,
        isPinned: true,
      }
      return this.#seal(certified, position, secrets, snapshot)
    })
  }

  async #seal(
    plan: CertifiedPlan,
    position: Position,
    secrets: K3sSecrets,
    snapshot: AsyncIterable<Uint8Array>,
  ): Promise<Sealed> {
    const { files, view, crypto, siteConfig } = this.#init
    const { header, body } = plan.plan
    const { membership, chain } = view()
    const draft: ManifestDraft = {
      ...position,
      networkId: header.networkId,
      generation: header.generation,
      planHash: planHash(header, crypto),
      level: levelOf(header),
      caHash: secrets.caHash,
      k3sVersion: membersById(membership).get(membership.self)?.record.facts.k3sVersion.slice(0, 64) ?? '',
      encryptsSecrets: choicesOfCharter(chain, body.spec.k3s).encryptsSecrets,
      takenAt: Math.max(0, Math.floor(this.#init.time.wallMs() / 1_000)),
      operators: accessOf(body).operators,
      releases: releasesDigest(plan.plan, crypto),
      signer: membership.self,
    }
    const recoveryKeys = this.#init.recoveryKeys?.() ?? []
    const content = {
      secrets,
      plan,
      siteConfig: await siteConfig(),
      ...(recoveryKeys.length > 0 ? { recoveryKeys } : {}),
    }
    return files.seal({ draft, content, snapshot })
  }

  #plan(): CertifiedPlan {
    const { newest } = this.#init.view().chain
    if (newest === undefined) throw failed('there is no cluster yet')
    if (accessOf(newest.plan.body).operators.length === 0) throw noOperator()
    return newest
  }

  /** The passwords, if the etcd on this disk is that of the plan. */
  async #secretsOf({ header, body }: ClusterPlan): Promise<K3sSecrets> {
    const { state, view } = this.#init
    if (header.phase !== 'active') throw failed('the cluster is not active yet')
    const stored = (await state.load()).values.k3s
    const record = stored === undefined ? undefined : decodeTree(k3sRecordCodec, stored)
    const isServer = assignmentOf(body, view().membership.self)?.role === 'control-plane'
    const isSame = record?.clusterId === header.clusterId && record.grant === header.grant?.number
    if (
      !isServer ||
      !isSame ||
      record.secrets?.caHash !== body.caHash ||
      record.secrets.serverPassword === ''
    )
      throw failed('this node has not joined as a server')
    return record.secrets
  }
}

/** Names what a plan rolls out. Pausing or resuming the rollout does not change it. */
export function releasesDigest({ body }: ClusterPlan, crypto: Crypto): Hash {
  const { image, config } = rolloutOf(body)
  return crypto.digest('muster/backup-releases/1', { image, config })
}

export function failed(detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_BACKUP_FAILED', { detail: detail.replace(/\.$/, '') }, { cause })
}

export function noOperator(): MusterError {
  return new MusterError('ERR_BACKUP_NO_OPERATOR')
}

/** The cause of an error, without the words that every failed backup has. */
export function causeOf(error: unknown): string {
  if (error instanceof MusterError && error.code === 'ERR_BACKUP_FAILED')
    return String(error.details['detail'])
  return messageOf(error)
}

async function coded<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw error instanceof MusterError ? error : failed(causeOf(error), error)
  }
}
