import { fstatSync, writeSync } from 'node:fs'
import pino from 'pino'
import { redact } from '../core/token/token.ts'
import { plainLine } from '../terminal/log-line.ts'

/** One line for each state transition; never a secret. */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

export type LoggerLevel = 'debug' | 'info' | 'warn' | 'error'
export type LogFormat = 'json' | 'text'

/** A logger that writes to stderr: JSON lines, or plain text for people. Tokens are redacted in every line. */
export function createLogger(level: LoggerLevel, format: LogFormat): Logger {
  const out =
    format === 'json'
      ? { write: writeRedacted }
      : { write: (line: string) => writeRedacted(`${plainLine(line)}\n`) }
  return pino({ level, base: null, timestamp: pino.stdTimeFunctions.isoTime, messageKey: 'message' }, out)
}

/** Whether stderr is a terminal or the journal. Otherwise it is a file, whose disk may be full. */
let hasReader: boolean | undefined

function writeRedacted(line: string): void {
  hasReader ??= process.stderr.isTTY || !isFile(process.stderr.fd)
  if (hasReader) return void process.stderr.write(redact(line))
  try {
    writeSync(process.stderr.fd, redact(line))
  } catch {
    // This line is lost. After an error, the stream would lose all that follow as well.
  }
}

function isFile(descriptor: number): boolean {
  const status = fstatSync(descriptor)
  return status.isFile() || status.isCharacterDevice()
}
