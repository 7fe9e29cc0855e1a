import { mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { uptime } from 'node:os'
import { join } from 'node:path'
import { messageOf, MusterError } from '../../../errors/index.ts'
import { version } from '../../../version.ts'
import { LocalPlane } from '../data-plane.ts'
import { libc } from '../libc.ts'
import { LeasedPlane } from './leased-plane.ts'
import { messagesOf, pidName, type Reply, type Request, send, socketName } from './protocol.ts'

const checkLeaseMs = 2_000
/** The agent that started this process may be busy loading its code. */
const firstAgentMs = 120_000
/** Where systemd passes the socket of muster-forwarder.socket. */
const activatedDescriptor = 3
/** LOCK_EX | LOCK_NB of sys/file.h. */
const exclusiveOrFail = 2 | 4

/** The forwarder's process. It serves one agent at a time, and exits when it has neither an agent nor a lease. */
export async function runForwarder(directory: string): Promise<void> {
  process.umask(0o077)
  mkdirSync(directory, { recursive: true })
  // Two forwarders would use the same nonces. The lock ends with the process.
  if (libc().flock(openSync(join(directory, pidName), 'a'), exclusiveOrFail) !== 0) return
  writeFileSync(join(directory, pidName), `${process.pid}\n`)
  let agent: Socket | undefined
  let staysUntil = performance.now() + firstAgentMs
  const plane = new LeasedPlane({
    directory,
    createPlane: (sessionsFile) => new LocalPlane({ clock: performance, sessionsFile }),
    uptimeMs: () => Math.round(uptime() * 1_000),
    onEvent: (event) => send(agent, event),
  })
  const checkLease = async (): Promise<void> => {
    if ((await plane.expire()) && agent === undefined && performance.now() > staysUntil) process.exit()
  }
  const serve = async (socket: Socket): Promise<void> => {
    agent?.destroy()
    staysUntil = 0
    agent = socket.on('error', () => undefined)
    try {
      for await (const request of messagesOf<Request>(socket)) send(socket, await answer(plane, request))
    } catch {
      // The agent was killed.
    }
    if (agent === socket) agent = undefined
    await checkLease()
  }
  process.on('exit', () => plane.stop())
  process.on('SIGTERM', () => process.exit())
  process.on('uncaughtExceptionMonitor', (error) =>
    send(agent, { kind: 'log', level: 'error', reason: 'ForwarderFailed', message: error.stack ?? '' }),
  )
  await plane.resume()
  const server = createServer((socket) => void serve(socket))
  if (process.env['LISTEN_PID'] === String(process.pid)) server.listen({ fd: activatedDescriptor })
  else {
    rmSync(join(directory, socketName), { force: true })
    server.listen(join(directory, socketName))
  }
  setInterval(() => void checkLease(), checkLeaseMs)
}

async function answer(plane: LeasedPlane, request: Request): Promise<Reply> {
  const kind = 'reply'
  try {
    if (request.kind === 'version') return { kind, version }
    if (request.kind === 'exit') process.exit()
    if (request.kind === 'attach') return { kind, isNew: await plane.attach(request.device) }
    if (request.kind === 'start')
      return { kind, address: await plane.start(request.settings, request.isFresh) }
    if (request.kind === 'update') await plane.update(request.change)
    else if (request.renews) await plane.renew()
    return { kind, state: plane.state() }
  } catch (error) {
    const { code, details } =
      error instanceof MusterError ? error : new MusterError('ERR_FORWARDER', { detail: messageOf(error) })
    return { kind, error: { code, details } }
  }
}
