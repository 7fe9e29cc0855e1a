import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import type { AddressInfo, ListenOptions, Socket } from 'node:net'
import { tunnelTargets } from '../../core/model/connect.ts'
import { errorText, MusterError, unreadable, usage } from '../../errors/index.ts'
import { splice } from '../../system/splice.ts'
import { addressIn, readLine, socketIn } from './local-socket.ts'
import type { RemoteSite } from './remote-site.ts'

/** Listens on the socket in a directory that only this user can enter. Throws ERR_PORT_IN_USE. */
export async function listenForCommands(directory: string, site: RemoteSite): Promise<Disposable> {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
  } catch (error) {
    throw unreadable(directory, error)
  }
  const { uid, mode } = statSync(directory)
  // By default, Windows lets only its creator and administrators write to a pipe.
  const pipe = process.platform === 'win32' ? `\\\\.\\pipe\\muster-${randomUUID()}` : undefined
  if (pipe === undefined && (uid !== process.getuid?.() || (mode & 0o077) !== 0))
    throw usage(`${directory} must belong to you and have mode 0700: it gives access to the cluster`)
  const path = socketIn(directory)
  const probe = connect(addressIn(directory))
  const isTaken = await once(probe, 'connect').then(
    () => true,
    () => false,
  )
  probe.destroy()
  if (isTaken) throw new MusterError('ERR_PORT_IN_USE', { address: path })
  rmSync(path, { force: true })
  const listener = await listen({ path: pipe ?? path }, async (socket) => {
    const [name, node = ''] = (await readLine(socket)).split(' ')
    const target = tunnelTargets.find((each) => each === name)
    try {
      if (target === undefined) throw new Error('no such target')
      const tunnel = await site.open(target, node)
      socket.write('\n')
      splice(socket, tunnel)
    } catch (error) {
      socket
        .end(
          `${errorText(error)
            .replaceAll(/\p{Cc}/gu, ' ')
            .slice(0, 1_000)}\n`,
        )
        .resume()
    }
  })
  const cleanup = new DisposableStack()
  cleanup.use(listener)
  if (pipe === undefined) chmodSync(path, 0o600)
  else
    writeFileSync(
      cleanup.adopt(path, () => rmSync(path, { force: true })),
      pipe,
    )
  return cleanup
}

/** Listens on a loopback port that leads to the Kubernetes API. Throws ERR_PORT_IN_USE. */
export function listenForKubectl(
  port: number,
  site: RemoteSite,
  onFailure: (error: unknown) => void,
): Promise<Disposable & { readonly port: number }> {
  return listen({ host: '127.0.0.1', port }, async (socket) => {
    try {
      splice(socket, await site.openOnServer('kubernetes'))
    } catch (error) {
      socket.destroy()
      onFailure(error)
    }
  })
}

async function listen(
  address: ListenOptions,
  serve: (socket: Socket) => Promise<void>,
): Promise<Disposable & { readonly port: number }> {
  const sockets = new Set<Socket>()
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined).on('close', () => sockets.delete(socket))
    serve(socket).catch(() => socket.destroy())
  })
  const name = address.path ?? `${address.host}:${address.port}`
  await once(server.listen(address), 'listening').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EADDRINUSE')
      throw new MusterError('ERR_PORT_IN_USE', { address: name }, { cause: error })
    throw usage(`cannot listen on ${name} (${error.code})`)
  })
  return {
    port: (server.address() as AddressInfo).port,
    [Symbol.dispose]: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
