import type { BootstrapResource } from '../../api/resources.ts'
import { hasCluster } from '../../client/folder/cluster.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import type { Invocation } from '../command.ts'
import { machineWatchOf } from '../commands/new-machines.ts'
import { siteSocketOf } from '../site-access.ts'

/** `muster start`: lets machines that only join bootstrap a cluster. Throws ERR_SITE_CLUSTER, ERR_USAGE. */
export async function allowBootstrap(invocation: Invocation): Promise<void> {
  const { site, host, signal, terminal } = invocation
  const isWholeSite = host === undefined && (await siteSocketOf(invocation)) !== undefined
  const watch = isWholeSite ? await machineWatchOf(invocation) : undefined
  if (site === undefined || !hasCluster(site)) await watch?.search(signal)
  if (site !== undefined && hasCluster(site))
    throw new MusterError('ERR_SITE_CLUSTER', {
      name: site.settings().name,
      detail: 'it has a cluster already',
    })
  const answers = watch
    ? await watch.askAboutBootstrap('POST')
    : [await (await clientOf(invocation)).allowBootstrap(optionsOf(invocation))]
  if (answers.some(({ state }) => state === 'in-cluster')) throw usage('the cluster is bootstrapped already')
  const needed = answers[0]?.machines ?? 1
  const count = answers.length === 1 ? '1 machine' : `${answers.length} machines`
  const rest = answers.length < needed ? ` It needs ${needed}: run this for the others too.` : ''
  terminal.stderr.write(`${count} may bootstrap the cluster.${rest}\n`)
}

/** Whether enough machines are up for a cluster, and too few of them may bootstrap it. */
export function lacksRights(answers: readonly BootstrapResource[]): boolean {
  const needed = answers[0]?.machines ?? 1
  const allowed = answers.filter(({ state }) => state === 'allowed').length
  return answers.every(({ state }) => state !== 'in-cluster') && allowed < needed && answers.length >= needed
}
