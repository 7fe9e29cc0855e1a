import type { RecoveryNode, RecoveryResource } from '../../api/resources.ts'
import { usage } from '../../errors/index.ts'
import { ticketsFor } from '../access.ts'
import { namedNode } from '../review.ts'
import type { Session } from '../session.ts'
import type { HealOptions, HealResult } from '../types.ts'
import { submitIntent } from './intent.ts'
import { describeOtherKeys, reviewText } from './review.ts'
import { describeRevocations, noRevocations, revocationsOf } from './revocations.ts'
import { hasVotersQuorum, matching, namesOf, readSite, refused } from './site.ts'
import { follow } from './submit.ts'
import { keepVolumes, volumesInUse, warnOfOutdated } from './volumes.ts'

/** One cluster or epoch, and its nodes as far as they are known. */
interface Side {
  readonly history: string
  readonly nodes: readonly Pick<RecoveryNode, 'nodeId' | 'name'>[]
}

/** Has one side take in the nodes of another, which put their data aside. */
export async function heal(session: Session, options: HealOptions): Promise<HealResult> {
  const site = await readSite(session)
  const sides = sidesOf(site)
  const keep = findSide(sides, options.keep)
  const [only, third] = sides.filter((side) => side !== keep)
  if (options.drop === undefined && only === undefined)
    throw refused('no other cluster is known', '`muster why` says whether there is another one.')
  if (options.drop === undefined && third !== undefined)
    throw usage('there are several other sides: pass --drop NODE')
  const drop = options.drop === undefined ? only! : findSide(sides, options.drop)
  if (keep === drop)
    throw refused(
      `${options.keep} and ${options.drop} are on the same side`,
      '`muster why` says whether there is another one.',
    )
  if (keep.history !== site.history)
    throw refused(
      'this node is not on the side that you keep',
      `Run the command on one of its nodes: ${namesOf(keep.nodes)}.`,
    )
  if (!hasVotersQuorum(site))
    throw refused(
      'the side that you keep has lost its majority',
      'Run `muster recover` there first, or keep the other side.',
    )
  const isOurs = (id: string): boolean => site.items.some(({ nodeId, role }) => nodeId === id && role !== '')
  const rival = site.rivals.find(({ history }) => history === drop.history)
  // A ban holds in every epoch of its cluster. Another cluster cannot ban this one's nodes.
  const holds = (id: string): boolean =>
    drop.history.startsWith(site.clusterId) || !keep.nodes.some(({ nodeId }) => nodeId === id)
  const { operators = site.operators, secret = '', revoked = noRevocations } = rival ?? {}
  const banned = (rival?.banned ?? []).filter(holds)
  const revocations = await revocationsOf(
    session,
    site,
    { networkId: site.networkId, secret, revoked, banned },
    'the other side',
  )
  const key = await session.key()
  if (!operators.includes((await key.open(site.operators)).publicKey))
    throw refused(
      'the other side does not know this operator key',
      'Add it there with `muster operator add`, or sign with a key that both sides have.',
    )
  const newcomers = drop.nodes.filter(
    ({ nodeId }) => !isOurs(nodeId) && ![...banned, ...site.banned].includes(nodeId),
  )
  const nodes = newcomers.map(({ name, nodeId }) => namedNode(name, nodeId))
  const volumes = await volumesInUse(session)
  const text = reviewText([
    ['Keeps', `${namesOf(keep.nodes)}, with their Kubernetes objects`],
    [
      'Drops',
      `The objects of ${namesOf(drop.nodes)}. Nothing is merged. Servers keep their database as an encrypted backup.`,
    ],
    [
      'Then',
      'Those nodes stop their pods and join this side. Their volumes stay on disk, orphaned unless this side knows them.',
    ],
    volumes.length > 0 && [
      'Volumes',
      "This side's data stays current. Where the other side has restored a volume too, its pods restart, and the other data is set aside.",
    ],
    ...nodes.map(({ name, fingerprint }) => ['Admits', `${name} (${fingerprint})`] as const),
    ...describeRevocations(site, revocations),
    describeOtherKeys(site, operators),
  ])
  await session.confirm({ action: 'heal', nodes, addresses: [], settings: {}, text })
  const access = await session.call('GET /v1/access')
  const tickets = await ticketsFor(key, access, access.admission === 'open' ? [] : newcomers)
  await submitIntent(session, site, { kind: 'heal', drop: drop.history }, revocations, tickets)
  const missing = (now: RecoveryResource): string | undefined => {
    if (now.history !== site.history)
      throw refused(
        'a later `muster heal` has kept the other side',
        '`muster status` shows the cluster that remains.',
      )
    const left = now.items.filter(({ isReachable, history }) => isReachable && history === drop.history)
    return left.length === 0 ? undefined : `waiting for ${namesOf(left)} to join this side`
  }
  await follow(session, missing, options)
  await keepVolumes(
    session,
    volumes,
    drop.nodes.map(({ nodeId }) => nodeId),
  )
  await warnOfOutdated(session)
  return { nodes: drop.nodes.map(({ name }) => name).toSorted() }
}

/** A node that is unreachable belongs to the side whose plan alone has it. */
function sidesOf({ items, rivals, history: own }: RecoveryResource): readonly Side[] {
  const here = items.filter(({ isReachable, history }) => isReachable && history !== '')
  const histories = new Set([
    own,
    ...here.map(({ history }) => history),
    ...rivals.map(({ history }) => history),
  ])
  const isKnown = (id: string): boolean =>
    items.some((node) => node.nodeId === id && (node.role !== '' || here.includes(node)))
  return [...histories].map((history) => {
    const planned = rivals.find((rival) => rival.history === history)?.nodes ?? []
    const nodes = [
      ...here.filter((node) => node.history === history),
      ...planned.filter(({ nodeId }) => !isKnown(nodeId)),
    ]
    return { history, nodes }
  })
}

/** By one of its nodes, or by the beginning of its cluster's id. Throws ERR_USAGE. */
function findSide(sides: readonly Side[], word: string): Side {
  const [side, other] = sides.filter(
    ({ history, nodes }) =>
      matching(word, nodes).length > 0 || (word.length >= 8 && history.startsWith(word)),
  )
  const known = sides.map(({ nodes }) => namesOf(nodes)).join(' on one side, and ')
  if (side === undefined) throw usage(`${word} is no reachable node of any side: there are ${known}`)
  if (other !== undefined)
    throw usage(`${word} is on both sides: use a node's id, which \`muster get nodes -o wide\` shows`)
  return side
}
