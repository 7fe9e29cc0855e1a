import { readFile } from 'node:fs/promises'
import { sha256 } from '../../../system/sha256.ts'
import type { Entry, EventDraft } from './entry.ts'

/** What this start of the agent runs, and on which boot of its machine. */
export interface StartFacts {
  readonly version: string
  /** Empty without a muster image. */
  readonly image: string
  /** Empty if it is unknown. */
  readonly machineBoot: string
}

/** Names this boot of the machine. The start of process 1 tells the boots of a container or a lab host apart. */
export async function machineBoot(): Promise<string> {
  const [boot = '', init = ''] = await Promise.all(
    ['/proc/sys/kernel/random/boot_id', '/proc/1/stat'].map((path) => readFile(path, 'utf8').catch(() => '')),
  )
  const startedAt = init.slice(init.lastIndexOf(')')).split(' ')[20] ?? ''
  return boot === '' ? '' : sha256(`${boot}${startedAt}`).slice(0, 12)
}

const texts = {
  nothing: 'started for the first time.',
  unknown: 'started.',
  stop: 'started again after a clean stop of its agent.',
  reboot: 'started again after a reboot.',
  crash: 'started again. Its agent had crashed or was killed; the machine had stayed up.',
  'power-cut': 'started again. The machine had lost power or was reset.',
} as const

/**
 * How the previous start ended, and whether it ran another version.
 * @param isFirstStart of this identity
 */
export function startEvents(
  journal: readonly Entry[],
  facts: StartFacts,
  isFirstStart: boolean,
): readonly EventDraft[] {
  const start = journal.findLast(({ code }) => code === 'AgentStarted' || code === 'AgentRecovered')?.fields
  const after = isFirstStart
    ? 'nothing'
    : endOf(journal.at(-1), start?.['machineBoot'] ?? '', facts.machineBoot)
  const code = after === 'crash' || after === 'power-cut' ? 'AgentRecovered' : 'AgentStarted'
  const started: EventDraft = { code, text: texts[after], fields: { after, ...facts } }
  const [what, from, to] =
    facts.image !== '' && start?.['image']
      ? ['image', start['image'], facts.image]
      : ['muster', start?.['version'], facts.version]
  if (from === undefined || from === to) return [started]
  const isOlder = to.localeCompare(from, 'en', { numeric: true }) < 0
  const text = `${isOlder ? 'rolled back' : 'was upgraded'} from ${what} ${from} to ${to}.`
  return [started, { code: isOlder ? 'RolledBack' : 'Upgraded', text, fields: { from, to } }]
}

function endOf(last: Entry | undefined, bootBefore: string, boot: string): keyof typeof texts {
  if (last === undefined || bootBefore === '' || boot === '') return 'unknown'
  if (last.code === 'AgentStopped') return bootBefore === boot ? 'stop' : 'reboot'
  return bootBefore === boot ? 'crash' : 'power-cut'
}
