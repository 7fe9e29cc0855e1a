import type { AppDiff } from '../../../api/app-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import { type AppRecord, versionOf } from '../../../apps/record.ts'
import { refused } from '../../../apps/release.ts'
import type { Submission } from '../../../apps/request.ts'
import { sameData } from '../../../core/model/same-data.ts'
import { within } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import { check, type CheckInit, droppedSecrets, helmOf, scrubberOf, secretsOf } from './check.ts'
import type { Coordinator } from './coordinator.ts'
import { clipped } from './wire.ts'

/** Shorter than a peer waits for a response. */
const answerMs = 4_000
/** More operators than this do not ask at the same time. */
const keptMax = 4

interface DiffsInit extends CheckInit, Uses<'time' | 'signal'> {
  readonly coordinator: Pick<Coordinator, 'admit'>
}

/** Renders diffs on a server. One may take minutes, so the node that asks repeats its question while it is `pending`. */
export class Diffs {
  readonly #init: DiffsInit
  /** By the request's signature. */
  readonly #begun = new Map<string, Promise<AppDiff>>()

  constructor(init: DiffsInit) {
    this.#init = init
  }

  async ask(submission: Submission): Promise<AppDiff | 'pending'> {
    const { coordinator, time, signal } = this.#init
    if (submission.kind !== 'request') throw refused('a diff needs an operator key')
    const { value: record } = await coordinator.admit(submission)
    const diff = this.#begun.get(submission.signature) ?? diffOf(this.#init, record, signal)
    this.#begun.set(submission.signature, diff)
    for (const old of [...this.#begun.keys()].slice(0, -keptMax)) this.#begun.delete(old)
    return (await within(time, answerMs, diff)) ?? 'pending'
  }
}

async function diffOf(init: CheckInit, record: AppRecord, signal: AbortSignal): Promise<AppDiff> {
  const { wanted, running, installed, lastApplied } = record
  if (wanted === null) throw refused('a diff needs a release')
  const parts = await check(init, record, wanted, signal)
  const changes = parts.flatMap((each) => each.changes)
  for (const name of installed.filter((each) => !parts.some(({ part }) => part.name === each))) {
    const helm = await helmOf(init, parts.length > 0 ? wanted.release : lastApplied, record, signal)
    changes.push(...(await helm.planRemoval(name)))
  }
  const [old, next, scrub] = await Promise.all([
    secretsOf(record, running),
    secretsOf(record, wanted),
    scrubberOf(record),
  ])
  const items = [
    ...Object.keys(next)
      .filter((name) => !sameData(old[name], next[name]))
      .map(
        (name) => ({ action: name in old ? 'change' : 'add', object: `Secret ${name}`, fields: [] }) as const,
      ),
    ...(await droppedSecrets(record)).map(
      (name) => ({ action: 'prune', object: `Secret ${name}`, fields: [] }) as const,
    ),
    ...changes.map((change) => ({
      ...change,
      fields: change.fields.map((line) => clipped(scrub(line))),
    })),
  ]
  return { apiVersion, kind: 'AppDiff', from: versionOf(running), to: versionOf(wanted)!, items }
}
