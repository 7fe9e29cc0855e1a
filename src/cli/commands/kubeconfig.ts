import { clientOf, optionsOf } from '../agent-access.ts'
import { durationMs } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, timeFlag } from '../command.ts'
import { passphraseFlag } from '../operator-key.ts'
import { siteSocketOf } from '../site-access.ts'
import { machineWatchOf } from './new-machines.ts'

export const kubeconfigCommand: Command = {
  path: ['kubeconfig'],
  subject: 'agent',
  aliases: [['get-kubeconfig']],
  summary: 'Print the admin kubeconfig',
  description: `In a site folder, it finds the site and picks an address that this computer reaches. --wait shows each machine from
its installation on, asks before a disk is erased, and implies --merge.

Elsewhere, run it on a server. The kubeconfig points to the servers' shared address (\`muster.k3s.api_address\`)
if there is one, and otherwise to an overlay address, which only nodes can reach. From outside, pass --server
with a name or address of a server, or use --host, which prints an SSH tunnel to keep running.
If there is no kubeconfig yet, stdout stays empty and the exit code is 3.
The client certificate is valid for at most a year; its expiry date goes to stderr.`,
  flags: {
    wait: { type: 'boolean', summary: 'wait until the cluster is ready' },
    timeout: timeFlag('2h', 'how long to --wait'),
    merge: { type: 'boolean', summary: 'add it to ~/.kube/config or $KUBECONFIG, as the current context' },
    server: {
      type: 'string',
      value: 'HOST[:PORT]',
      summary: 'address at which you reach a server (default port 6443)',
    },
    ...passphraseFlag,
    ...agentFlags,
  },
  examples: [
    'muster kubeconfig --wait',
    'muster kubeconfig > muster.kubeconfig; export KUBECONFIG=$PWD/muster.kubeconfig',
    'muster kubeconfig --server k8s.example.org',
    'muster kubeconfig --merge',
  ],
  run: async (invocation) => {
    const { flags, terminal } = invocation
    const client = await clientOf(invocation)
    const site = await siteSocketOf(invocation)
    if (flags.isSet('wait')) await waitUntilReady(invocation, site !== undefined)
    const {
      kubeconfig: original,
      expiresAt,
      tunnel,
    } = await client.kubeconfig({
      ...optionsOf(invocation),
      server: flags.text('server'),
    })
    const { kubeconfig, note } =
      site === undefined || flags.isSet('server')
        ? { kubeconfig: original, note: '' }
        : await (await import('../../client/connect/site-kubeconfig.ts')).reachableKubeconfig(site, original)
    if (note !== '') terminal.stderr.write(`${note}\n`)
    if (tunnel !== undefined) terminal.stderr.write(`kubectl needs this tunnel; keep it running: ${tunnel}\n`)
    if (expiresAt !== undefined) terminal.stderr.write(expiryNote(expiresAt))
    if (flags.isSet('merge') || (site !== undefined && flags.isSet('wait')))
      await (await import('../merge-kubeconfig.ts')).mergeSiteKubeconfig(invocation, kubeconfig)
    else terminal.stdout.write(kubeconfig)
    if (flags.isSet('wait'))
      terminal.stderr.write(await (await import('../apps/address.ts')).addressLine(invocation))
  },
}

async function waitUntilReady(invocation: Invocation, isSite: boolean): Promise<void> {
  const timeoutMs = durationMs('timeout', invocation.flags.text('timeout') ?? '')
  if (isSite) {
    const { followMachines } = await import('../machines/follow.ts')
    await followMachines(invocation, await machineWatchOf(invocation), timeoutMs)
  } else await (await clientOf(invocation)).wait('ready', { ...optionsOf(invocation), timeoutMs })
}

function expiryNote(expiresAt: Date): string {
  const date = expiresAt.toISOString().slice(0, 10)
  return expiresAt < new Date()
    ? `warning: the client certificate of this kubeconfig expired on ${date}. Check the clocks; a server renews it when k3s restarts.\n`
    : `The client certificate of this kubeconfig expires on ${date}. Servers renew theirs automatically: run \`muster kubeconfig\` again in the week before.\n`
}
