import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { isIPv6, Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import koffi from 'koffi'
import { namesIn } from '../../system/files.ts'

// Sockets in the network namespace of a pod, whose packets take the same way as an application's: through the bridge,
// kube-proxy's rules and the firewall. A socket stays in the namespace in which it was made, so this thread enters the
// pod's only for that moment, and the pod needs no program of ours.

const timeoutMs = 2_000

const CLONE_NEWNET = 0x4000_0000
const [AF_INET, AF_INET6] = [2, 10]
const [SOCK_STREAM, SOCK_CLOEXEC] = [1, 0x8_0000]

const libc = koffi.load(null)
const setns: (descriptor: number, type: number) => number = libc.func('int setns(int descriptor, int type)')
const socket: (family: number, type: number, protocol: number) => number = libc.func(
  'int socket(int family, int type, int protocol)',
)

/** The path of a network namespace; undefined: this process's own. */
export type Namespace = string | undefined

/** The namespace that has this address, among those of the container runtime. Undefined if none can be entered. */
export async function namespaceWith(address: string, directory = '/run/netns'): Promise<Namespace> {
  return (await namesIn(directory))
    .map((name) => join(directory, name))
    .find((path) => hasAddress(path, address))
}

export function hasAddress(namespace: Namespace, address: string): boolean {
  try {
    const links = Object.values(inside(namespace, networkInterfaces))
    return links.flat().some((one) => one?.address === address)
  } catch {
    // Its pod has just ended, or the agent's unit is from a version that did not allow this.
    return false
  }
}

/** Opens a TCP connection and closes it. Returns why that failed, or undefined. */
export async function tryConnect(
  namespace: Namespace,
  host: string,
  port: number,
): Promise<string | undefined> {
  const fd = inside(namespace, () => socket(isIPv6(host) ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0))
  const connection = new Socket({ fd, readable: false })
  try {
    await once(connection.connect(port, host), 'connect', { signal: AbortSignal.timeout(timeoutMs) })
    return undefined
  } catch (error) {
    return reasonOf(error)
  } finally {
    connection.destroy()
  }
}

/** Asks a DNS server for an address of its own IP family. Returns why that failed, or undefined. */
export function tryResolve(namespace: Namespace, server: string, name: string): Promise<string | undefined> {
  const resolver = new Resolver({ timeout: timeoutMs, tries: 1 })
  resolver.setServers([server])
  // The resolver makes its socket before this call returns.
  const answer = inside(namespace, () => resolver.resolve(name, isIPv6(server) ? 'AAAA' : 'A'))
  return answer.then(() => undefined, reasonOf)
}

function inside<T>(namespace: Namespace, action: () => T): T {
  if (namespace === undefined) return action()
  const own = openSync('/proc/thread-self/ns/net', 'r')
  let other: number | undefined
  try {
    other = openSync(namespace, 'r')
    // The first call proves that the way back is open.
    if (setns(own, CLONE_NEWNET) !== 0 || setns(other, CLONE_NEWNET) !== 0)
      throw new Error(`cannot enter ${namespace} (errno ${koffi.errno()})`)
    try {
      return action()
    } finally {
      // Every later socket of the agent would be in the pod.
      if (setns(own, CLONE_NEWNET) !== 0) process.abort()
    }
  } finally {
    closeSync(own)
    if (other !== undefined) closeSync(other)
  }
}

const reasons: Readonly<Record<string, string>> = {
  ABORT_ERR: 'timed out',
  ETIMEOUT: 'timed out',
  ECONNREFUSED: 'connection refused',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ENOTFOUND: 'NXDOMAIN',
  ESERVFAIL: 'SERVFAIL',
}

function reasonOf(error: unknown): string {
  const { code = String(error) } = error as NodeJS.ErrnoException
  return reasons[code] ?? code
}
