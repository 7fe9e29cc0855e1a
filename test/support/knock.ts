// Connects to TCP ports, all at once, and prints the names of those that answer as JSON. A refusal is an answer too.
// Arguments: the milliseconds to wait, and a JSON object of names and `Knock`s.
import { connect } from 'node:net'

/** Address, port, and the source address if it matters. */
export type Knock = readonly [host: string, port: number, from?: string]

const [silenceMs = '', knocks = ''] = process.argv.slice(2)
const answered = Object.entries(JSON.parse(knocks) as Record<string, Knock>).map(
  ([name, [host, port, from]]) =>
    new Promise<readonly string[]>((resolve, reject) => {
      const socket = connect({ host, port, ...(from === undefined ? {} : { localAddress: from }) })
      socket.on('connect', () => resolve([name]))
      socket.on('error', (error: NodeJS.ErrnoException) => {
        if (error.code === 'ECONNREFUSED') resolve([name])
        else if (error.code === 'EHOSTUNREACH' || error.code === 'ENETUNREACH') resolve([])
        else reject(error)
      })
      // A process that was delayed reads the answers first.
      setTimeout(() => setImmediate(resolve, []), Number(silenceMs))
    }),
)
process.stdout.write(JSON.stringify((await Promise.all(answered)).flat()), () => process.exit())
