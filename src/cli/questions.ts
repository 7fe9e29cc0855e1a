import { createInterface } from 'node:readline'
import { usage } from './arguments.ts'
import type { Invocation } from './command.ts'

/** A question whose answer may also be given by a flag. */
export interface Question {
  readonly flag: string
  readonly question: string
  /** The default answer; empty if an answer is required. */
  readonly usual: string
  /** A script that leaves out the flag gets the default. */
  readonly isOptional?: boolean
  /** The form of a typed answer, and its description. */
  readonly form?: readonly [RegExp, string]
  /** It is asked only after another question, so a command line with all other answers never prompts. */
  readonly isFollowUp?: boolean
}

/** Prompts for values that were not given as flags. */
export interface Asker extends Disposable {
  /** Throws ERR_USAGE if there is no terminal or no answer. */
  ask(question: Question): Promise<string>
}

export function askerOf({ command, flags, terminal, signal }: Invocation): Asker {
  const { stdin, stderr } = terminal
  // Opened by the first question: a script may have something else on stdin.
  let lines: ReturnType<typeof createInterface> | undefined
  let answers: AsyncIterator<string, undefined> | undefined
  return {
    async ask({ flag, question, usual, isOptional, isFollowUp, form }: Question): Promise<string> {
      const given = flags.text(flag)
      if (given !== undefined) return given
      if (isFollowUp === true && lines === undefined) return usual
      if (stdin.isTTY !== true && isOptional === true) return usual
      if (stdin.isTTY !== true) throw usage(`cannot prompt without a terminal: pass --${flag}`)
      lines ??= createInterface({ input: stdin, terminal: false, signal })
      // An iterator keeps the lines that were typed ahead, and ends at Ctrl-C and Ctrl-D.
      answers ??= lines[Symbol.asyncIterator]()
      const choices = command.flags?.[flag]?.choices
      for (;;) {
        stderr.write(`${question}${usual === '' ? '' : ` [${usual}]`} `)
        const { value: typed } = await answers.next()
        if (typed === undefined) throw usage('nothing was written')
        const answer = typed.trim() || usual
        if (answer === '') throw usage(`an answer is required: enter one, or pass --${flag}`)
        if ((form?.[0].test(answer) ?? choices?.includes(answer)) !== false) return answer
        stderr.write(`Answer ${form?.[1] ?? choices?.join(' or ')}.\n`)
      }
    },
    [Symbol.dispose]: () => lines?.close(),
  }
}
