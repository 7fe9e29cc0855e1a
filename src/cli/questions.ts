import { createInterface } from 'node:readline/promises'
import { MusterError } from '../errors/index.ts'
import { usage } from './arguments.ts'
import type { Invocation } from './command.ts'

/** A question whose answer may also be given by a flag. */
export interface Question {
  readonly flag: string
  readonly question: string
  /** The answer if somebody only presses Enter; empty: there must be one. */
  readonly usual: string
}

/** Asks at the terminal for what the flags do not say. */
export interface Asker extends Disposable {
  /** Throws ERR_USAGE if nobody can answer, or does. */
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
      if (stdin.isTTY !== true) throw usage(`there is no terminal to ask at: give --${flag}`)
      lines ??= createInterface({ input: stdin, output: stderr, terminal: false })
      const said = await lines
        .question(`${question}${usual === '' ? '' : ` [${usual}]`} `, { signal })
        .catch(() => {
          throw new MusterError('ERR_USAGE', { detail: 'nothing was written' })
        })
      const answer = said.trim() === '' ? usual : said.trim()
      if (answer === '') throw usage(`this needs an answer, or --${flag}`)
      return answer
    },
    [Symbol.dispose]: () => lines?.close(),
  }
}
