import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { majorityOf } from '../../core/model/majority.ts'
import { listed } from '../../core/status/phrases.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { requireOperator, type Session } from '../session.ts'
import { requireLevel } from '../site-level.ts'

// What the node reports of a site after a disaster, and what follows from it.

/** How long an agent gets after its start to find the other nodes. */
const discoveryMs = 30_000

/** ERR_RECOVERY_REFUSED. */
export function refused(detail: string, hint: string): MusterError {
  return new MusterError('ERR_RECOVERY_REFUSED', { detail, hint })
}

/** Reads the site once the agent knows it, and checks the key. Throws ERR_NO_OPERATOR, ERR_OPERATOR_KEY, ERR_SITE_LEVEL. */
export async function readSite(session: Session): Promise<RecoveryResource> {
  const { plan } = await session.call('GET /v1/status')
  if (plan !== null) requireLevel(plan)
  const site = await session.call('GET /v1/recovery')
  requireOperator(site)
  await (await session.key()).open(site.operators)
  return untilPeersAreFound(session, site)
}

/** To an agent that has just started, every other node looks lost. */
async function untilPeersAreFound(session: Session, site: RecoveryResource): Promise<RecoveryResource> {
  const unreached = (each: RecoveryResource): readonly RecoveryNode[] =>
    absentNodes(each).filter(({ nodeId, isReachable }) => !isReachable && !each.banned.includes(nodeId))
  if (site.uptimeMs >= discoveryMs || unreached(site).length === 0) return site
  const message = `the agent has just started: looking for ${namesOf(unreached(site))}`
  session.emit({ type: 'recovering', message })
  const read = (): Promise<RecoveryResource> => session.call('GET /v1/recovery')
  return session.poll(read, (each) => unreached(each).length === 0, discoveryMs - site.uptimeMs)
}

/** Whether a node takes part in this cluster and epoch now. */
export function isHere(site: RecoveryResource, node: RecoveryNode): boolean {
  return (
    node.role !== '' &&
    node.isReachable &&
    node.history === site.history &&
    !site.banned.includes(node.nodeId)
  )
}

/** The nodes of the plan that do not. */
export function absentNodes(site: RecoveryResource): readonly RecoveryNode[] {
  return site.items.filter((node) => node.role !== '' && !isHere(site, node))
}

export function hasVotersQuorum(site: RecoveryResource): boolean {
  const here = site.items.filter((node) => site.voters.includes(node.nodeId) && isHere(site, node))
  return here.length >= majorityOf(site.voters.length)
}

export function hasEtcdQuorum(site: RecoveryResource): boolean {
  const servers = site.items.filter(({ role }) => role === 'control-plane')
  const here = servers.filter((node) => isHere(site, node))
  return (
    site.phase === 'active' &&
    here.length >= majorityOf(servers.length) &&
    here.some(({ isReady }) => isReady)
  )
}

/** The restore that is in progress; undefined if there is none, or if it cannot end without nodes that are unreachable. */
export function runningRestore(site: RecoveryResource): RecoveryResource['request'] | undefined {
  const first = site.items.find(({ nodeId }) => nodeId === site.request?.first)
  const isRunning = site.phase !== 'active' && first !== undefined && isHere(site, first)
  return isRunning && missingVoters(site).length === 0 ? site.request : undefined
}

/** The unreachable voters, if the others are no majority. One that has yet to learn of a new epoch is not missing. */
export function missingVoters({ items, voters }: RecoveryResource): readonly RecoveryNode[] {
  const missing = items.filter(({ nodeId, isReachable }) => voters.includes(nodeId) && !isReachable)
  return voters.length - missing.length >= majorityOf(voters.length) ? [] : missing
}

/** The nodes that a word can mean: by name, by id, or by the last six or more characters of the id. */
export function matching<N extends Pick<RecoveryNode, 'nodeId' | 'name'>>(
  word: string,
  nodes: readonly N[],
): readonly N[] {
  return nodes.filter(({ nodeId, name }) => name === word || (word.length >= 6 && nodeId.endsWith(word)))
}

/** A node of the plan. Throws ERR_USAGE. */
export function findNode(site: RecoveryResource, word: string): RecoveryNode {
  const members = site.items.filter(({ role }) => role !== '')
  const [node, other] = matching(word, members)
  if (node === undefined) throw usage(`unknown node ${word}: the cluster has ${namesOf(members)}`)
  if (other !== undefined) throw usage(`${word} is ambiguous: use a node's id`)
  return node
}

/**
 * Checks the nodes that the operator has declared lost. Where a quorum is lost, that must be every missing server and
 * voter: any of them may still run elsewhere. Throws ERR_USAGE, ERR_RECOVERY_REFUSED.
 */
export function checkLost(site: RecoveryResource, words: readonly string[]): void {
  const named = words.map((word) => findNode(site, word))
  const back = named.filter((node) => isHere(site, node))
  if (back.length > 0)
    throw refused(
      `${namesOf(back)} can be reached`,
      'Name only nodes that are permanently gone. A node that has just failed counts as reachable for a few seconds.',
    )
  if (hasVotersQuorum(site) && hasEtcdQuorum(site)) return
  const needed = absentNodes(site).filter(
    ({ nodeId, role }) =>
      (role === 'control-plane' || site.voters.includes(nodeId)) && !site.banned.includes(nodeId),
  )
  const unnamed = needed.filter((node) => !named.includes(node))
  if (unnamed.length > 0)
    throw refused(
      `the cluster has lost its quorum, and ${namesOf(unnamed)} cannot be reached`,
      `Bring them back if you can. If they are permanently gone, pass ${lostFlagOf(needed)}.`,
    )
}

export function lostFlagOf(nodes: readonly RecoveryNode[]): string {
  const names = nodes.map(({ name }) => name).toSorted()
  return `--lost ${names.join(',')}`
}

export function namesOf(nodes: readonly Pick<RecoveryNode, 'name' | 'nodeId'>[]): string {
  return listed(nodes.map(({ name, nodeId }) => name || nodeId).toSorted())
}
