import { X509Certificate } from 'node:crypto'
import type { KubeconfigResource, PlanResource, SpecResource, StatusResource } from '../../api/resources.ts'
import { MusterError } from '../../errors/index.ts'
import { ask } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation } from '../command.ts'
import { shellWord } from '../far/shell-word.ts'

/** Names that k3s always puts into the certificate of its API. */
const localNames = ['localhost', '127.0.0.1', '::1']

export const kubeconfigCommand: Command = {
  path: ['kubeconfig'],
  subject: 'agent',
  aliases: [['get-kubeconfig']],
  summary: "Print the administrator's kubeconfig, with the address of a server",
  description: `It names the address that the servers share (\`muster.k3s.api_address\`). Without one, the address is in the
overlay, which only members of the cluster can reach: for a computer outside, use --server with a name or an
address at which that computer reaches a server. With --host and neither of them, it leads through ssh: the command to
keep running is printed. If there is no kubeconfig yet, the exit code is 3, and stdout stays empty.
Its client certificate is valid for a year at most; stderr gives the date.`,
  flags: {
    server: {
      type: 'string',
      value: 'HOST[:PORT]',
      summary: 'address of a server as seen from outside (default port 6443)',
    },
    ...agentFlags,
  },
  examples: [
    'muster kubeconfig > muster.kubeconfig; export KUBECONFIG=$PWD/muster.kubeconfig',
    'muster kubeconfig --server k8s.example.org',
    'muster --host admin@192.0.2.7 kubeconfig > muster.kubeconfig',
  ],
  run: async (invocation) => {
    const wanted = invocation.flags.text('server')
    const given = wanted === undefined ? undefined : readServer(wanted)
    const { kubeconfig } = await ask<KubeconfigResource>(invocation, '/v1/kubeconfig')
    if (kubeconfig.trim() === '') {
      throw new MusterError('ERR_NOT_READY', { detail: 'There is no kubeconfig yet.' })
    }
    const server = given ?? (await tunnelled(invocation, kubeconfig))
    const text =
      server === undefined
        ? kubeconfig
        : kubeconfig.replaceAll(/^(\s*server:\s*)\S+$/gm, (_, label: string) => `${label}${server.url}`)
    if (given !== undefined) await warnOfName(invocation, given.host)
    invocation.terminal.stderr.write(expiryNote(kubeconfig, new Date()))
    invocation.terminal.stdout.write(text.endsWith('\n') ? text : `${text}\n`)
  },
}

/** When the client certificate of a kubeconfig expires, and how to renew it. Empty if it has none. */
function expiryNote(kubeconfig: string, now: Date): string {
  const data = /^\s*client-certificate-data:\s*(\S+)/m.exec(kubeconfig)?.[1] ?? ''
  let end: Date
  try {
    end = new X509Certificate(Buffer.from(data, 'base64')).validToDate
  } catch {
    return ''
  }
  const date = end.toISOString().slice(0, 10)
  return end < now
    ? `warning: the client certificate of this kubeconfig expired on ${date}. Check the clocks; a server renews it when k3s restarts.\n`
    : `The client certificate of this kubeconfig expires on ${date}. Servers renew theirs automatically: run \`muster kubeconfig\` again in the week before.\n`
}

/**
 * Where this computer reaches the server that `--host` names, and says how. Undefined without `--host`, and if the servers
 * share an address, which the kubeconfig has already.
 */
async function tunnelled(
  invocation: Invocation,
  kubeconfig: string,
): Promise<{ readonly url: string } | undefined> {
  const { farAgent, terminal } = invocation
  if (farAgent === undefined) return undefined
  const { apiAddress } = await ask<StatusResource>(invocation, '/v1/status')
  if (apiAddress !== undefined) return undefined
  const port = /^\s*server:\s*\S+:(\d+)\s*$/m.exec(kubeconfig)?.[1] ?? '6443'
  const tunnel = ['ssh', '-N', '-L', `${port}:127.0.0.1:${port}`, ...farAgent.sshArguments]
    .map(shellWord)
    .join(' ')
  terminal.stderr.write(`kubectl reaches the cluster as long as this runs: ${tunnel}\n`)
  return { url: `https://127.0.0.1:${port}` }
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

/** Warns if the certificate of the API does not contain this name: clients would refuse the server. */
async function warnOfName(invocation: Invocation, host: string): Promise<void> {
  const { spec } = await ask<SpecResource>(invocation, '/v1/spec')
  const { items } = await ask<PlanResource>(invocation, '/v1/plan')
  const servers = items.filter(({ role }) => role === 'control-plane')
  const names = [
    ...localNames,
    ...spec.k3s.tlsSan,
    ...servers.flatMap(({ name, address4, address6 }) => [name, address4, address6]),
  ]
  if (names.some((name) => name.toLowerCase() === host.toLowerCase())) return
  invocation.terminal.stderr.write(
    `the certificate of the API does not contain ${host} (tls_san): clients will refuse the server. See \`muster spec show\`.\n`,
  )
}
