import { openSync } from 'node:fs'
import { ReadStream, WriteStream } from 'node:tty'

const [interrupt, endOfInput, erase, backspace, eraseLine] = ['\u0003', '\u0004', '\u007F', '\b', '\u0015']

const [keyboard, screen] =
  process.platform === 'win32' ? ['\\\\.\\CONIN$', '\\\\.\\CONOUT$'] : ['/dev/tty', '/dev/tty']

/**
 * Asks a question at the terminal of this process, also if stdin is a pipe, and returns the answer, which is not shown.
 * Undefined if there is no terminal, or no answer.
 */
export async function askHidden(question: string, signal: AbortSignal): Promise<string | undefined> {
  let input: ReadStream
  let output: WriteStream
  try {
    input = new ReadStream(openSync(keyboard, 'r+'))
    output = new WriteStream(openSync(screen, 'r+'))
  } catch {
    return undefined
  }
  // Before the question, so that nothing of a quick answer is shown. The system's own line editing is off as well.
  input.setRawMode(true)
  try {
    output.write(question)
    return await readLine(input, signal)
  } finally {
    input.setRawMode(false)
    output.write('\n', () => output.destroy())
    input.destroy()
  }
}

function readLine(input: ReadStream, signal: AbortSignal): Promise<string | undefined> {
  const typed: string[] = []
  return new Promise((resolve) => {
    const take = (text: string): void => {
      for (const character of text) {
        if (character === '\r' || character === '\n') return resolve(typed.join(''))
        if (character === interrupt) {
          // The whole command ends, as at any other time. On Windows, a real signal would kill it before it cleans up.
          process.emit('SIGINT', 'SIGINT')
          return resolve(undefined)
        }
        if (character === endOfInput) return resolve(typed.length === 0 ? undefined : typed.join(''))
        if (character === eraseLine) typed.length = 0
        else if (character === erase || character === backspace) typed.pop()
        else typed.push(character)
      }
    }
    input.setEncoding('utf8').on('data', take)
    input.on('end', () => resolve(undefined)).on('error', () => resolve(undefined))
    if (signal.aborted) resolve(undefined)
    signal.addEventListener('abort', () => resolve(undefined), { once: true })
  })
}
