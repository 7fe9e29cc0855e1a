import { usage } from '../../errors/index.ts'
import { connectDirectoryFor, proxyCommand } from '../connect/local-socket.ts'

/** A remote machine, as `--host` names it. */
export interface Destination {
  /** As it was written. */
  readonly name: string
  /** Arguments of `ssh` that lead there. */
  readonly sshArguments: readonly string[]
  /** Set for a node that a running `muster connect` reaches. */
  readonly through?: { readonly directory: string; readonly host: string }
}

/**
 * Reads `[USER@]HOST[:PORT]`. HOST is a name, also one of ~/.ssh/config, or an address; an IPv6 address needs brackets if
 * a port follows. Throws ERR_USAGE.
 */
export function readDestination(name: string): Destination {
  const [, user = '', rest = ''] = /^(?:(.+)@)?(.*)$/s.exec(name) ?? []
  const isBare6 = /^[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*(%[\w.-]+)?$/i.test(rest)
  const match = /^(?:\[([^\]\s]+)\]|([^:[\]\s]+))(?::(\d{1,5}))?$/.exec(isBare6 ? `[${rest}]` : rest)
  const host = match?.[1] ?? match?.[2]
  const port = match?.[3]
  const isPort = port === undefined || (Number(port) >= 1 && Number(port) <= 65_535)
  // ssh would take a leading `-` for an option.
  if (host === undefined || !isPort || /^-|\s/.test(user) || host.startsWith('-')) {
    throw usage(`--host must be an address such as admin@192.0.2.7 or admin@[fd00::7]:22, not '${name}'`)
  }
  const target = user === '' ? host : `${user}@${host}`
  const directory = connectDirectoryFor(host)
  if (directory !== undefined)
    return {
      name,
      sshArguments: ['-o', `ProxyCommand=${proxyCommand(directory)}`, target],
      through: { directory, host },
    }
  return { name, sshArguments: [...(port === undefined ? [] : ['-p', port]), target] }
}
