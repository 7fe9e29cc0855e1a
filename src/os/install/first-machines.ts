import { stat } from 'node:fs/promises'
import { type AgentConfig, mayBootstrap } from '../../config/index.ts'
import { parseToken } from '../../core/token/text.ts'
import { countOn, noteCount } from '../../system/installed-count.ts'
import { tokenPrimitives } from '../wiring/boot.ts'

// The first install media of a site give the right to bootstrap to as many machines as the cluster waits for. A stick counts
// them. Media that cannot be written give it only until `muster.bootstrap.until`.

export interface BootstrapRight {
  readonly isGiven: boolean
  /** Counts the installed machine on its stick. */
  readonly use: () => Promise<void>
}

/**
 * Undefined if these are not such media.
 * @param medium the device or the ISO that is installed from
 * @param isStick by default, only a device is written to
 */
export async function rightFrom(
  config: AgentConfig,
  medium: string | undefined,
  nowMs: number,
  isStick: (path: string) => Promise<boolean> = async (path) => (await stat(path)).isBlockDevice(),
): Promise<BootstrapRight | undefined> {
  if (config.bootstrapUntil === undefined || !mayBootstrap(config, 0)) return undefined
  const byDate = { isGiven: mayBootstrap(config, nowMs), use: async () => undefined }
  if (medium === undefined) return byDate
  const machines = machinesOf(config)
  const count = await countOn(medium)
  if (count >= (machines ?? 1)) return { ...byDate, isGiven: false }
  const note = async (installed: number): Promise<boolean> =>
    (await isStick(medium)) && noteCount(medium, installed)
  if (machines === undefined || !(await note(count).catch(() => false))) return byDate
  return { isGiven: true, use: async () => void (await note(count + 1).catch(() => false)) }
}

function machinesOf({ token = '', bootstrap }: AgentConfig): number | undefined {
  const parsed = parseToken(token, tokenPrimitives)
  const setting = (parsed.ok ? parsed.token.bootstrap : undefined) ?? bootstrap
  return setting && 'expect' in setting ? setting.expect : undefined
}
