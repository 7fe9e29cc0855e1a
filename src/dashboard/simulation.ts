import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { MusterError } from '../errors/index.ts'
import type { SiteView } from '../site-view/view.ts'
import type { Replay } from './messages.ts'

/** A simulated run, as views at regular intervals. */
export interface Recording {
  readonly name: string
  readonly marks: Replay['marks']
  readonly frames: readonly { readonly atMs: number; readonly view: SiteView }[]
}

/** Runs a scenario file in the simulator, which only a checkout has. Throws ERR_SIMULATION. */
export async function recordScenario(file: string, seed: number, signal: AbortSignal): Promise<Recording> {
  const program = fileURLToPath(new URL('../../simulations/dashboard/main.ts', import.meta.url))
  if (!existsSync(program))
    throw new MusterError('ERR_SIMULATION', { detail: 'this muster has no simulator' })
  const child = spawn(process.execPath, [program, file, String(seed)], {
    stdio: ['ignore', 'pipe', 'inherit'],
    signal,
  })
  const ended = once(child, 'close').catch(() => [null])
  // One line for the run, and one for each frame: a large run does not fit in one string.
  const lines: unknown[] = []
  for await (const line of createInterface({ input: child.stdout }))
    if (!signal.aborted) lines.push(JSON.parse(line))
  const [code] = await ended
  signal.throwIfAborted()
  if (code !== 0) throw new MusterError('ERR_SIMULATION', { detail: 'the simulator failed' })
  return { ...(lines[0] as Recording), frames: lines.slice(1) as Recording['frames'] }
}
