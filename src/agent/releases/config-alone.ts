import { readConfigChunk, receiveConfig } from '../../components/config-release.ts'
import type { SiteConfig, TrialEnd } from '../../components/site-config.ts'
import type { Installations } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'
import type { Time } from './time.ts'

// Where no image of muster runs, an order can still bring a configuration: the agent alone starts again with it, while
// k3s and its pods run on. If the machine is not as healthy with it as before, the agent goes back by itself.

/** What a configuration for the agent can break. */
export interface ConfigHealth {
  /** Ids of the machines that are connected. */
  readonly peers: readonly string[]
  readonly k3sReady: boolean
}

/** What `configAlone` needs. */
export interface ConfigAloneInit {
  readonly site: SiteConfig
  readonly look: () => ConfigHealth
  /** Has the agent start again in this process. */
  readonly startAgain: () => void
}

/** Installs configurations only. An image is the business of somebody else. */
export function configAlone({ site, look, startAgain }: ConfigAloneInit): Installations {
  return {
    keepsPods: true,
    look: async ({ image, config }) => {
      if (await site.isOnTrial()) return { state: 'trial', detail: '' }
      const found = config && (await site.look(config))
      const isOver = found === null || (found.state === 'done' && image !== null)
      return isOver ? { state: 'foreign', detail: '' } : found
    },
    prepare: async ({ config }, work) => {
      const detail = 'no image of muster runs here, so it cannot hand one on'
      if (config === null) throw new MusterError('ERR_NOT_INSTALLED', { detail })
      await receiveConfig(site, config, work)
    },
    restart: async () => {
      const { peers, k3sReady } = look()
      await site.tryNext('', { peers: peers.join(','), k3sReady })
      startAgain()
    },
    readPiece: (piece) => readConfigChunk(site, piece),
  }
}

/** How long the agent must be healthy, and after which time without that it goes back. */
const [steadyMs, patienceMs] = [10_000, 300_000]
const lookMs = 1_000

/**
 * Judges the configuration that this start of the agent tries. Returns how that ended, after it is on the disk; undefined:
 * nothing is tried, or the signal came first.
 */
export async function judgeConfig(
  { site, look, time }: Pick<ConfigAloneInit, 'site' | 'look'> & { readonly time: Time },
  signal: AbortSignal,
): Promise<TrialEnd | undefined> {
  const tried = await site.tried()
  if (tried === undefined) return undefined
  await site.cameUp()
  const before = tried.trial?.baseline ?? {}
  const startedAt = time.now()
  let goodSince: number | undefined
  while (!signal.aborted) {
    const awaited = lackOf(look(), before)
    const now = time.now()
    goodSince = awaited === '' ? (goodSince ?? now) : undefined
    const isGood = goodSince !== undefined && now - goodSince >= steadyMs
    if (isGood || now - startedAt >= patienceMs) {
      const end: TrialEnd = { end: isGood ? 'good' : 'bad', awaited }
      await site.conclude(end)
      return end
    }
    await time.sleep(lookMs, signal)
  }
  return undefined
}

/** What the agent had before and does not have now; empty: nothing. */
function lackOf({ peers, k3sReady }: ConfigHealth, before: Readonly<Record<string, unknown>>): string {
  const known = String(before['peers'] ?? '')
    .split(',')
    .filter((id) => id !== '')
  if (known.length > 0 && !known.some((id) => peers.includes(id)))
    return `none of ${known.length} machines that were connected before is`
  return before['k3sReady'] === true && !k3sReady ? 'k3s was ready before and is not' : ''
}
