import { createInterface } from 'node:readline'
import type { PageOptions } from '../../dashboard/server.ts'
import type { Operator } from '../../dashboard/signer.ts'
import { usage, wholeNumber } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { printingNewToken } from '../new-token.ts'

/** The port, and how links are printed. No browser is started: its command line would show the code to other users. */
export function pageOptionsOf({ flags, terminal }: Invocation): Pick<PageOptions, 'port' | 'onLink'> {
  const port = flags.text('port')
  let heading = 'Open this link in a browser on this computer. It works once. Ctrl-C stops the dashboard.'
  return {
    port: port === undefined ? 0 : wholeNumber('port', port, 1, 65_535),
    onLink: (link) => {
      terminal.stderr.write(`${heading}\n`)
      terminal.stdout.write(`${link}\n`)
      heading = 'A browser has used the link. For another tab:'
    },
  }
}

/** An unanswered question counts as refused, so that a later key press cannot confirm it. */
const answerWithinMs = 120_000

export function operatorOf(invocation: Invocation): Operator {
  const {
    terminal: { stdin, stderr },
    signal,
  } = invocation
  return {
    withNewToken: (request) => printingNewToken(invocation, request),
    tell: (line) => void stderr.write(`${line}\n`),
    ask: async (text) => {
      if (stdin.isTTY !== true)
        throw usage('this request must be confirmed, and the dashboard has no terminal')
      const lines = createInterface({ input: stdin, terminal: false, signal })
      const timer = setTimeout(() => lines.close(), answerWithinMs)
      const closed = new Promise<string>((resolve) => lines.once('close', () => resolve('')))
      try {
        // Whatever was typed before the question is no answer to it.
        await new Promise((resolve) => setTimeout(resolve, 100))
        const answer = new Promise<string>((resolve) => lines.once('line', resolve))
        stderr.write(`\n${text}Sign this? [y/N] `)
        return /^y(es)?$/i.test((await Promise.race([answer, closed])).trim())
      } finally {
        clearTimeout(timer)
        lines.close()
      }
    },
  }
}
