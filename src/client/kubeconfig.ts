import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import { fieldsOf } from '../core/model/json.ts'
import { orElse } from '../core/model/or-else.ts'
import { MusterError, usage } from '../errors/index.ts'
import { readIfThere } from '../system/files.ts'
import type { Session } from './session.ts'
import { shellWord } from './ssh/shell-word.ts'
import type { KubeconfigOptions, KubeconfigResult } from './types.ts'

/** Names that k3s always puts into the certificate of its API. */
const localNames = ['localhost', '127.0.0.1', '::1']

/** All that is taken from a node. Other fields could name programs to run and files to send. */
export const takenFields: Readonly<Record<'cluster' | 'user' | 'context', readonly string[]>> = {
  cluster: ['server', 'tls-server-name', 'certificate-authority-data'],
  user: ['client-certificate-data', 'client-key-data'],
  context: ['cluster', 'user', 'namespace'],
}

export async function readKubeconfig(
  session: Session,
  options: KubeconfigOptions,
): Promise<KubeconfigResult> {
  const server = options.server === undefined ? undefined : readServer(options.server)
  const through = server === undefined ? session.destination?.through : undefined
  const { kubeconfig } =
    through === undefined ? await session.call('GET /v1/kubeconfig') : await keptBy(through)
  if (kubeconfig.trim() === '')
    throw new MusterError('ERR_NOT_READY', { detail: 'There is no kubeconfig yet.' })
  if (server !== undefined) await warnOfName(session, server.host)
  const tunnel =
    server === undefined && through === undefined ? await tunnelFor(session, kubeconfig) : undefined
  const url = (server ?? tunnel)?.url
  const text = withoutExtras(kubeconfig, url)
  return {
    kubeconfig: text.endsWith('\n') ? text : `${text}\n`,
    expiresAt: expiryOf(kubeconfig),
    tunnel: tunnel?.command,
  }
}

/** @param server replaces the node's address of the API */
function withoutExtras(text: string, server: string | undefined): string {
  const given = fieldsOf(orElse(() => parse(text) as unknown, undefined))
  const pick = (from: unknown, keys: readonly string[]): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(fieldsOf(from)).filter(
        ([key, value]) => keys.includes(key) && typeof value === 'string',
      ),
    )
  const taken = Object.entries(given).flatMap(([key, value]): [string, unknown][] => {
    const kind = key.slice(0, -1) as keyof typeof takenFields
    if (key === 'preferences') return [[key, {}]]
    if (!Object.hasOwn(takenFields, kind) || !Array.isArray(value))
      return Object.entries(pick({ [key]: value }, ['apiVersion', 'kind', 'current-context']))
    const own = kind === 'cluster' && server !== undefined ? { server } : {}
    const entries = value.map((entry) => ({
      [kind]: { ...pick(fieldsOf(entry)[kind], takenFields[kind]), ...own },
      ...pick(entry, ['name']),
    }))
    return [[key, entries]]
  })
  return stringify(Object.fromEntries(taken), { lineWidth: 0, indentSeq: false, compat: 'yaml-1.1' })
}

/** The kubeconfig of a running `muster connect`, which has its local port. Empty if there is none yet. */
async function keptBy({
  directory,
}: {
  readonly directory: string
}): Promise<{ readonly kubeconfig: string }> {
  return { kubeconfig: (await readIfThere(join(directory, 'kubeconfig'))) ?? '' }
}

function expiryOf(kubeconfig: string): Date | undefined {
  const data = /^\s*client-certificate-data:\s*(\S+)/m.exec(kubeconfig)?.[1] ?? ''
  return orElse(() => new X509Certificate(Buffer.from(data, 'base64')).validToDate, undefined)
}

/** The tunnel to a remote server. Undefined for a local one, and if the servers share an address, which the kubeconfig has. */
async function tunnelFor(
  session: Session,
  kubeconfig: string,
): Promise<{ readonly url: string; readonly command: string } | undefined> {
  const { destination } = session
  if (destination === undefined) return undefined
  const { apiAddress } = await session.call('GET /v1/status')
  if (apiAddress !== undefined) return undefined
  const port = /^\s*server:\s*\S+:(\d+)\s*$/m.exec(kubeconfig)?.[1] ?? '6443'
  const command = ['ssh', '-N', '-L', `${port}:127.0.0.1:${port}`, ...destination.sshArguments]
  return { url: `https://127.0.0.1:${port}`, command: command.map(shellWord).join(' ') }
}

/** Reads `HOST`, `HOST:PORT`, an IPv6 address, or one in brackets with a port. Throws ERR_USAGE. */
function readServer(text: string): { readonly host: string; readonly url: string } {
  const isBare6 = /^[0-9a-f]*:[0-9a-f:.]*:[0-9a-f:.]*$/i.test(text)
  const match = /^(?:\[([0-9a-f:.]+)\]|([a-z0-9.-]+))(?::(\d{1,5}))?$/i.exec(isBare6 ? `[${text}]` : text)
  const host = match?.[1] ?? match?.[2]
  const port = Number(match?.[3] ?? 6443)
  if (host === undefined || port < 1 || port > 65_535) {
    throw usage(`--server must be a name or an address, with or without a port, not '${text}'`)
  }
  return { host, url: `https://${host.includes(':') ? `[${host}]` : host}:${port}` }
}

async function warnOfName(session: Session, host: string): Promise<void> {
  const { spec } = await session.call('GET /v1/spec')
  const { items } = await session.call('GET /v1/plan')
  const servers = items.filter(({ role }) => role === 'control-plane')
  const names = [
    ...localNames,
    ...spec.k3s.tlsSan,
    ...servers.flatMap(({ name, address4, address6 }) => [name, address4, address6]),
  ]
  if (names.some((name) => name.toLowerCase() === host.toLowerCase())) return
  session.warn(
    'name-not-in-certificate',
    `the API server's certificate does not include ${host} (tls_san), so clients will reject it. See \`muster spec show\`.`,
  )
}
