import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Edit } from '../mutants/mutant.ts'
import type { Result, Sequence } from './sequence.ts'

const compileCache = fileURLToPath(new URL('../../.cache/compiled', import.meta.url))

/** A process that plays one sequence at a time, with these edits to the sources. */
export class Player implements AsyncDisposable {
  readonly #child: ChildProcess
  readonly #exit: Promise<void>
  readonly #ended = new AbortController()

  constructor(edits: readonly Edit[] = []) {
    this.#child = fork(new URL('sandbox/main.ts', import.meta.url), [JSON.stringify(edits)], {
      execArgv: [],
      env: { NODE_COMPILE_CACHE: compileCache, ...process.env, TZ: 'UTC' },
    })
    this.#exit = once(this.#child, 'exit').then(() => this.#ended.abort(new Error('the player has ended')))
  }

  async play(sequence: Sequence): Promise<Result> {
    this.#child.send(sequence)
    return (await once(this.#child, 'message', { signal: this.#ended.signal }))[0] as Result
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.connected) this.#child.disconnect()
    await this.#exit
  }
}

/** What the owner did, and what turned out wrong. */
export function report({ name, story, violation }: Result): string {
  const actions = story.filter((line) => !line.startsWith(' ')).map((line) => `  ${line}\n`)
  return `npm run sequences -- ${name}\n${actions.join('')}  FAILED ${violation?.belief}: ${violation?.text}\n`
}
