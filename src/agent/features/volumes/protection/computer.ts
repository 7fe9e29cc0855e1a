import { text } from 'node:stream/consumers'
import type { ComputerVisit, ErrandResult, VolumeErrand } from '../../../../api/volume-resources.ts'
import { aborted } from '../../../../system/time.ts'
import { failure } from '../work.ts'
import type { FileSource, Repository } from './repository.ts'

/** A survey that was under way shows the catalog before. */
const copyAttempts = 3

interface Visit extends ComputerVisit {
  readonly send: (errand: VolumeErrand) => void
  readonly signal: AbortSignal
}

type Answer = ErrandResult & Disposable

/**
 * An operator's computer, while one of its commands runs. For a single machine without an off-site target, it takes and serves the
 * packs for which the disk has no room.
 */
export class Computer {
  #visit: Visit | undefined
  #tickets = 0
  readonly #waiting = new Map<string, (answer: Answer) => void>()

  get isThere(): boolean {
    return this.#visit !== undefined
  }

  get takesCopies(): boolean {
    return this.#visit?.takesCopies === true
  }

  /** Resolves when the command ends. */
  async attend(visit: Visit, onBegin: () => void): Promise<null> {
    // The one before may have lost its connection. Its errands end with that.
    this.#visit = visit
    onBegin()
    await aborted(visit.signal)
    if (this.#visit === visit) this.#visit = undefined
    return null
  }

  /** Resolves once the body is read. */
  async answer(result: ErrandResult): Promise<void> {
    const take = this.#waiting.get(result.ticket)
    if (take) await new Promise<void>((resolve) => take({ ...result, [Symbol.dispose]: resolve }))
    // The client sees no response before it has sent everything.
    for await (const _ of result.parts);
  }

  /** Has it complete its copy of the current catalog. Returns false if it lacks packs that are nowhere else. */
  async copy(repository: Repository): Promise<boolean> {
    const [list] = repository.catalog!.list
    for (let attempt = 0; attempt < copyAttempts; attempt++) {
      using answer = await this.#ask(repository, '')
      if (answer.outcome === 'failed')
        throw failure(
          `the copy on your computer has failed: ${await text(answer.parts)}`,
          'Run the command again.',
        )
      if ((await text(answer.parts)) !== list) continue
      await this.remember(repository)
      return true
    }
    return false
  }

  /** Notes where the copy is, for the commands that take no directory. */
  async remember(repository: Repository): Promise<void> {
    const directory = this.#visit?.directory
    if (directory && directory !== repository.notes.onComputer)
      await repository.note({ onComputer: directory })
  }

  sourceOf(repository: Repository): FileSource {
    const ask = (name: string): Promise<Answer> => this.#ask(repository, name)
    return async function* (name) {
      using answer = await ask(name)
      if (answer.outcome !== 'done')
        throw new Error(`your computer lacks it in ${repository.notes.onComputer}`)
      // The route reads what is left.
      for (
        let parts = answer.parts[Symbol.asyncIterator](), next = await parts.next();
        !next.done;
        next = await parts.next()
      )
        yield next.value
    }
  }

  async #ask({ id, catalog, notes }: Repository, name: string): Promise<Answer> {
    const visit = this.#visit
    const gone = (): Error =>
      failure(
        `the backups of ${catalog?.claim} need the copy on your computer`,
        'Run `muster backup create FILE` there.',
      )
    if (visit === undefined || (name === '' && !visit.takesCopies)) throw gone()
    const ticket = String(++this.#tickets)
    const { promise, resolve } = Promise.withResolvers<Answer | undefined>()
    const end = (): void => resolve(undefined)
    this.#waiting.set(ticket, resolve)
    visit.signal.addEventListener('abort', end)
    visit.send({ kind: 'Errand', ticket, id, claim: catalog!.claim, name, directory: notes.onComputer ?? '' })
    const answer = await promise
    visit.signal.removeEventListener('abort', end)
    this.#waiting.delete(ticket)
    if (answer === undefined) throw gone()
    return answer
  }
}
