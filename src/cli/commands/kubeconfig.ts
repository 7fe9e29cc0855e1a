import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command } from '../command.ts'

export const kubeconfigCommand: Command = {
  path: ['kubeconfig'],
  subject: 'agent',
  aliases: [['get-kubeconfig']],
  summary: 'Print the admin kubeconfig',
  description: `Run this on a server. The kubeconfig points to the servers' shared address (\`muster.k3s.api_address\`) if there is one,
and otherwise to an overlay address, which only nodes can reach. From outside, pass --server with a name or address of
a server, or use --host, which prints an SSH tunnel to keep running. If there is no kubeconfig yet, stdout stays empty
and the exit code is 3. The client certificate is valid for at most a year; its expiry date goes to stderr.`,
  flags: {
    merge: { type: 'boolean', summary: 'add it to ~/.kube/config or $KUBECONFIG, as the current context' },
    server: {
      type: 'string',
      value: 'HOST[:PORT]',
      summary: 'address at which you reach a server (default port 6443)',
    },
    ...agentFlags,
  },
  examples: [
    'muster kubeconfig > muster.kubeconfig; export KUBECONFIG=$PWD/muster.kubeconfig',
    'muster kubeconfig --server k8s.example.org',
    'muster --host admin@192.0.2.7 kubeconfig > muster.kubeconfig',
  ],
  run: async (invocation) => {
    const { flags, terminal } = invocation
    const client = await clientOf(invocation)
    const { kubeconfig, expiresAt, tunnel } = await client.kubeconfig({
      ...optionsOf(invocation),
      server: flags.text('server'),
    })
    if (tunnel !== undefined) terminal.stderr.write(`kubectl needs this tunnel; keep it running: ${tunnel}\n`)
    if (expiresAt !== undefined) terminal.stderr.write(expiryNote(expiresAt))
    if (flags.isSet('merge'))
      await (await import('../merge-kubeconfig.ts')).mergeSiteKubeconfig(invocation, kubeconfig)
    else terminal.stdout.write(kubeconfig)
  },
}

function expiryNote(expiresAt: Date): string {
  const date = expiresAt.toISOString().slice(0, 10)
  return expiresAt < new Date()
    ? `warning: the client certificate of this kubeconfig expired on ${date}. Check the clocks; a server renews it when k3s restarts.\n`
    : `The client certificate of this kubeconfig expires on ${date}. Servers renew theirs automatically: run \`muster kubeconfig\` again in the week before.\n`
}
