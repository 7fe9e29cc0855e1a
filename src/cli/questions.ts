import { createInterface } from 'node:readline/promises'
import { MusterError } from '../errors/index.ts'
import { usage } from './arguments.ts'
import type { Invocation } from './command.ts'

/** A question whose answer may also be given by a flag. */
export interface Question {
  readonly flag: string
  readonly question: string
  /** The default answer; empty if an answer is required. */
  readonly usual: string
}

/** Prompts for values that were not given as flags. */
export interface Asker extends Disposable {
  /** Throws ERR_USAGE if there is no terminal or no answer. */
  ask(question: Question): Promise<string>
}

export function askerOf({ flags, terminal, signal }: Invocation): Asker {
  const { stdin, stderr } = terminal
  // Opened by the first question: a script may have something else on stdin.
  let lines: ReturnType<typeof createInterface> | undefined
  return {
    async ask({ flag, question, usual }: Question): Promise<string> {
      const given = flags.text(flag)
      if (given !== undefined) return given
      if (stdin.isTTY !== true) throw usage(`cannot prompt without a terminal: pass --${flag}`)
      lines ??= createInterface({ input: stdin, output: stderr, terminal: false })
      const typed = await lines
        .question(`${question}${usual === '' ? '' : ` [${usual}]`} `, { signal })
        .catch(() => {
          throw new MusterError('ERR_USAGE', { detail: 'nothing was written' })
        })
      const answer = typed.trim() === '' ? usual : typed.trim()
      if (answer === '') throw usage(`an answer is required: enter one, or pass --${flag}`)
      return answer
    },
    [Symbol.dispose]: () => lines?.close(),
  }
}
