import { networkOfFolder } from '../client/folder/cluster.ts'
import { mergeKubeconfig } from '../client/merge-kubeconfig.ts'
import { inspectToken } from '../client/operator.ts'
import { shellWord } from '../client/ssh/shell-word.ts'
import { MusterError } from '../errors/index.ts'
import { clientOf, optionsOf } from './agent-access.ts'
import type { Invocation } from './command.ts'

/** Merges a kubeconfig into the user's own, under the name in the site's token. */
export async function mergeSiteKubeconfig(invocation: Invocation, kubeconfig: string): Promise<void> {
  const { environment, stderr } = invocation.terminal
  const client = await clientOf(invocation)
  const { networkId } = await client.spec(optionsOf(invocation))
  const token = await client.token(optionsOf(invocation))
  const { site } = invocation
  if (site !== undefined && (networkOfFolder(site) ?? networkId) !== networkId)
    throw new MusterError('ERR_SITE_CLUSTER', {
      name: site.settings().name,
      detail: 'this node belongs to another',
    })
  const name = (token && inspectToken(token).name.replaceAll(/[^\p{L}\p{N}._]+/gu, '-')) || 'muster'
  const { path, context, previous } = await mergeKubeconfig(kubeconfig, { name, networkId }, environment)
  stderr.write(`kubectl uses the context ${context} in ${path}. Try: kubectl get nodes\n`)
  if (previous !== undefined)
    stderr.write(`To switch back: kubectl config use-context ${shellWord(previous)}\n`)
}
