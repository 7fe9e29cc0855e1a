import type { Logger } from '../../../components/index.ts'
import type { Kubernetes, Manifest } from '../../../components/kubernetes.ts'
import type { ConditionDraft } from '../../../core/status/condition-log.ts'
import { draft } from '../../../core/status/condition-log.ts'
import { listed } from '../../../core/status/phrases.ts'
import type { JsonCache } from '../../../system/json-cache.ts'
import type { K3sSteps } from '../../local-k3s.ts'
import type { ConfigState, Verdict, Versions } from './verdict.ts'
import { observeVersions, verdictOf } from './verdict.ts'

export interface ManifestGuardInit {
  readonly manifests: Kubernetes['manifests']
  /** The manifests that the running configuration writes. Others are leftovers, or come from commands and people. */
  readonly configured: ReadonlySet<string>
  readonly configState: () => Promise<ConfigState>
  readonly memory: JsonCache<Record<string, Versions>>
  readonly logger: Pick<Logger, 'info'>
}

/**
 * Hides a server's manifests from k3s unless they are known to be current. At each start, k3s applies all of them, and
 * deletes the objects that a newer version had added.
 */
export class ManifestGuard {
  readonly #init: ManifestGuardInit
  #versions: Record<string, Versions> | undefined
  #verdicts: ReadonlyMap<string, Verdict> = new Map()
  /** The files of the last round, if the API responded. */
  #compared: readonly Manifest[] = []
  #queue: Promise<unknown> = Promise.resolve()

  constructor(init: ManifestGuardInit) {
    this.#init = init
  }

  /** Undefined without manifests. */
  get condition(): ConditionDraft | undefined {
    return this.#verdicts.size === 0 ? undefined : conditionOf(this.#verdicts)
  }

  /** A server starts only once its manifests are withheld: it has no API yet to compare them with. */
  guarding(k3s: K3sSteps): K3sSteps {
    return {
      run: async (step) => {
        if (step.kind === 'start' && step.role !== 'agent') await this.#enqueue(false)
        return k3s.run(step)
      },
      observe: () => k3s.observe(),
    }
  }

  /** Call this every few seconds on a server: systemd can restart k3s at any time. */
  reconcile(): Promise<void> {
    return this.#enqueue(true)
  }

  #enqueue(hasApi: boolean): Promise<void> {
    const done = this.#queue.then(() => this.#reconcile(hasApi))
    this.#queue = done.catch(() => undefined)
    return done
  }

  async #reconcile(hasApi: boolean): Promise<void> {
    const { manifests, configured, configState, memory, logger } = this.#init
    const addons = hasApi && this.#verdicts.size > 0 ? await manifests.applied() : undefined
    const state = await configState()
    const known = (this.#versions ??= (await memory.load()) ?? {})
    const verdicts = new Map<string, Verdict>()
    const found = await manifests.list()
    for (const manifest of found) {
      const { path, addon, checksum } = manifest
      const applied = addons && (addons.get(addon) ?? '')
      const config = state === 'bootstrap' || configured.has(path) ? state : 'unknown'
      const isEdited = this.#compared.some((one) => one.path === path && one.checksum !== checksum)
      const observation = { config, checksum, applied, isEdited }
      const verdict = verdictOf(observation, (known[path] = observeVersions(known[path], observation)))
      const isWithheld = verdict !== 'Apply'
      await manifests.setWithheld(manifest, isWithheld)
      if (isWithheld !== manifest.isWithheld)
        logger.info(
          { reason: 'Manifest' },
          isWithheld ? `withholding ${path} from k3s: ${verdict}` : `releasing ${path} to k3s`,
        )
      verdicts.set(path, verdict)
    }
    this.#verdicts = verdicts
    this.#compared = addons === undefined ? [] : found
    await memory.save(known)
  }
}

function conditionOf(verdicts: ReadonlyMap<string, Verdict>): ConditionDraft {
  const cases = [
    [
      'false',
      'ConfigOutdated',
      "until it runs the site's current configuration",
      '`muster rollout status` shows when it gets that.',
    ],
    [
      'false',
      'DiffersFromCluster',
      'because the cluster has another version, which may be newer',
      'Roll out the right version with `muster config apply --file FILE`. If the configuration does not write the file, update or delete its `.withheld` copy on this node.',
    ],
    ['unknown', 'Unverified', 'until the Kubernetes API responds', ''],
  ] as const
  for (const [status, reason, why, hint] of cases) {
    const paths = [...verdicts.keys()].filter((path) => verdicts.get(path) === reason)
    if (paths.length > 0)
      return draft(
        'ManifestsCurrent',
        status,
        reason,
        `This server withholds ${listed(paths)} from k3s ${why}.`,
        hint,
      )
  }
  return draft('ManifestsCurrent', 'true', 'Current', 'No manifest is withheld from k3s.')
}
