import { Session } from '../../../src/client/session.ts'

const refuse = (): Promise<never> => Promise.reject(new Error('a legacy upgrade signs nothing'))

/** A session with a local agent and no key, which writes the message of each event as a line. */
export function unsignedSession(
  socket: string,
  write: (line: string) => void,
  signal?: AbortSignal,
): Session {
  return new Session(
    { socket, destination: undefined, key: refuse, confirm: refuse },
    { signal, onEvent: (event) => void ('message' in event && write(`${event.message}\n`)) },
  )
}
