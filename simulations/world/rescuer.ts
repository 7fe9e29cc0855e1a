import { presentRecovery } from '../../src/agent/api/present-recovery.ts'
import type { RecoveryNode, RecoveryResource } from '../../src/api/resources.ts'
import {
  absentNodes,
  checkLost,
  hasEtcdQuorum,
  hasVotersQuorum,
  isHere,
  refused,
  runningRestore,
} from '../../src/client/recovery/site.ts'
import { firstServerOf, newestSource } from '../../src/client/recovery/source.ts'
import type { Wish } from '../../src/client/recovery/submit.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { SignedStatement, Statement } from '../../src/core/model/statement.ts'
import { MusterError } from '../../src/errors/index.ts'
import type { Command } from '../plan/plan.ts'
import type { Backup, Backups } from './backups.ts'
import { makeOperator } from './identity.ts'
import type { Machine } from './machine.ts'
import { signedBy } from './wishes.ts'
import type { AccessOperator } from './access-operator.ts'
import type { OperatorKeys } from './operator-keys.ts'
import type { Surroundings } from './surroundings.ts'

/** What the rescuer needs of the world. */
export interface RescuerWorld extends Surroundings {
  readonly keys: OperatorKeys
  readonly accessOperator: AccessOperator
  readonly disasters: { readonly backups: Backups; readonly broken: Set<string> }
}

const requestId = 3_000_000
const pollMs = 250
/** As in the client: how long it waits for a plan, and for the survivors to notice that etcd has lost its quorum. */
const attemptMs = 5_000
const noticeMs = 30_000
const attemptsMax = 4
/** A command that is refused is typed again, this often. */
const triesMax = 8
const againMs = 4_000

/** A command in virtual time. It yields how long it sleeps. */
type Script<T = void> = Generator<number, T>

/**
 * The operator after a disaster. The client's commands are asynchronous, so their sequence is repeated here, around the
 * client's own functions for what is lost and which source is the newest. This operator declares every unreachable node
 * lost, and confirms everything.
 */
export class Rescuer {
  readonly #world: RescuerWorld
  #running = 0
  /** Every request for an epoch or a heal that was signed with an operator key. */
  readonly signed: Statement[] = []
  /** The nodes that a rekey was to lock out. */
  readonly stolen = new Set<NodeId>()
  /** Why the last command was refused. */
  refusal = ''

  constructor(world: RescuerWorld) {
    this.#world = world
  }

  get isBusy(): boolean {
    return this.#running > 0
  }

  run(machine: Machine, command: Omit<Command, 'kind' | 'at' | 'node'>): void {
    const script = this.#insist(machine, command)
    const resume = (): void => {
      const step = script.next()
      if (step.done === true) this.#running -= 1
      else this.#world.timeline.after(step.value, resume)
    }
    this.#running += 1
    resume()
  }

  *#insist(machine: Machine, command: Parameters<Rescuer['run']>[1]): Script {
    const { how, age = 0, stolen } = command
    for (let tries = 0; tries < triesMax; tries++) {
      // No operator works on a stolen machine.
      if (this.#world.accessOperator.ordered.has(machine.identity?.id ?? '')) return
      try {
        if (how === 'recover') return yield* this.#recover(machine)
        if (how === 'restore') return yield* this.#restore(machine, age)
        if (how === 'rekey') return yield* this.#rekey(machine, stolen)
        if (how === 'ban') return this.#ban(machine, read(machine), this.#idsOf(stolen))
        return yield* how === 'heal' ? this.#heal(machine) : this.#forge(machine)
      } catch (error) {
        if (!(error instanceof MusterError)) throw error
        this.refusal = error.message
        yield againMs
      }
    }
  }

  *#recover(machine: Machine): Script {
    let site = read(machine)
    if (runningRestore(site) !== undefined) return
    checkLost(site, lostIn(site))
    if (hasEtcdQuorum(site) && hasVotersQuorum(site)) throw refused('the cluster has its quorum', '')
    const isUnaware = (now: RecoveryResource): boolean =>
      now.items.some((node) => node.role === 'control-plane' && isHere(now, node) && node.isReady)
    site = yield* poll(machine, (now) => !isUnaware(now) || hasEtcdQuorum(now), noticeMs)
    const wish = hasEtcdQuorum(site)
      ? epochWish(site, firstServerOf(site, []), 'running')
      : this.#fromSurvivors(machine, site, false)
    yield* this.#submit(machine, site, wish)
  }

  /** @param age how many newer backups are passed over */
  *#restore(machine: Machine, age: number): Script {
    const site = read(machine)
    const { backups, broken } = this.#world.disasters
    const files = backups.all.filter(({ id }) => !broken.has(id))
    const own = files.filter(({ manifest }) => manifest.clusterId === site.clusterId)
    // After all machines were replaced, the operator wants the data of the old cluster.
    const choice = age > 0 && own.length < files.length ? files.filter((one) => !own.includes(one)) : files
    const backup = choice.at(-1 - age) ?? choice[0]
    if (backup === undefined) throw refused('there is no backup file', '')
    if (
      runningRestore(site)?.backup === backup.id &&
      backups.list(machine).some(({ id }) => id === backup.id)
    )
      return
    const first = firstServerOf(site, [machine.id ?? ''])
    backups.upload(machine, backup)
    yield* this.#submit(machine, site, epochWish(site, first, backup))
  }

  *#rekey(machine: Machine, stolen: number | undefined): Script {
    const reported = read(machine)
    const toBan = this.#idsOf(stolen).filter((id) => !reported.banned.includes(id))
    const site = { ...reported, banned: [...reported.banned, ...toBan] }
    if (runningRestore(site)?.newKeys !== true || toBan.length > 0) {
      const wish = this.#fromSurvivors(machine, site, true)
      for (const id of toBan) this.stolen.add(id)
      return yield* this.#submitAsOne(machine, site, wish, toBan)
    }
    this.#world.accessOperator.rotate(machine)
  }

  *#submitAsOne(machine: Machine, site: RecoveryResource, wish: Wish, subjects: readonly NodeId[]): Script {
    const { accessOperator } = this.#world
    const { networkId, clusterId, epoch } = site
    const { secret, digest } = accessOperator.newSecret()
    const attached = [accessOperator.rotationAfter(machine.core!.glance().chain.newest!.plan, digest)]
    for (const id of subjects) accessOperator.ordered.add(id)
    if (subjects.length > 0)
      attached.push(this.#sign(machine, { kind: 'ban', networkId, clusterId, epoch: epoch + 1, subjects }))
    yield* this.#submit(machine, site, { ...wish, attached }, secret)
  }

  /** Keeps the side of this machine, and drops another one that it sees. */
  *#heal(machine: Machine): Script {
    const site = read(machine)
    const others = site.items.filter(
      ({ isReachable, history }) => isReachable && ![site.history, ''].includes(history),
    )
    const drop = others[Math.floor(this.#world.timeline.now / againMs) % others.length]?.history
    if (drop === undefined) throw refused('there is no other side', '')
    if (!hasVotersQuorum(site)) throw refused('the side to keep has lost its majority', '')
    const isKept = (id: NodeId): boolean =>
      site.items.some((node) => node.nodeId === id && isHere(site, node))
    const { banned = [] } = site.rivals.find(({ history }) => history === drop) ?? {}
    this.#ban(
      machine,
      site,
      banned.filter((id) => !site.banned.includes(id) && !isKept(id)),
    )
    yield* this.#submit(machine, site, { kind: 'heal', drop })
  }

  /** Root on a node, who has no operator key, tries to make that node the first server. */
  *#forge(machine: Machine): Script {
    const site = read(machine)
    const wish = epochWish(site, firstServerOf(site, [machine.id ?? '']), 'database')
    give(machine, signedBy(makeOperator(this.#world.plan, 'thief'), requestOf(site, wish, 1)))
    yield pollMs
  }

  #idsOf(index: number | undefined): readonly NodeId[] {
    const id = this.#world.machines[index ?? -1]?.identity?.id
    return id === undefined ? [] : [id]
  }

  #fromSurvivors(machine: Machine, site: RecoveryResource, newKeys: boolean): Wish {
    const listed = this.#world.disasters.backups.list(machine)
    const source = newestSource(site, listed)
    const from = source.kind === 'database' ? 'database' : listed.find((one) => one === source.backup)!.backup
    return epochWish(site, source.first, from, newKeys)
  }

  #ban(
    machine: Machine,
    { networkId, clusterId, epoch }: RecoveryResource,
    subjects: readonly NodeId[],
  ): void {
    if (subjects.length === 0) return
    for (const id of subjects) this.#world.accessOperator.ordered.add(id)
    give(
      machine,
      this.#sign(machine, { kind: 'ban', networkId, clusterId, epoch, subjects: subjects.toSorted() }),
    )
  }

  *#submit(machine: Machine, shown: RecoveryResource, wish: Wish, secret?: string): Script {
    const now = Math.floor(this.#world.timeline.now)
    const serial = Math.max(now, (shown.request?.serial ?? 0) + 1, shown.healSerial + 1)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const site = read(machine)
      // Either this request was applied, or another one came first.
      if (site.history !== shown.history || (wish.kind === 'heal' && site.healSerial === serial)) return
      const statement = requestOf(site, wish, serial)
      this.signed.push(statement)
      give(machine, this.#sign(machine, statement), secret)
      yield* poll(machine, ({ hash }) => hash !== site.hash, attemptMs)
    }
    throw refused('no plan has applied the request', '')
  }

  #sign({ core }: Machine, statement: Statement): SignedStatement {
    return signedBy(this.#world.keys.under(core?.glance().chain.newest?.plan), statement)
  }
}

function read({ core, release }: Machine): RecoveryResource {
  const site = core !== undefined && release === 'current' ? presentRecovery(core.view()) : undefined
  if (site === undefined) throw refused('the node does not answer, or has no plan', '')
  return site
}

function* poll(
  machine: Machine,
  isDone: (site: RecoveryResource) => boolean,
  timeoutMs: number,
): Script<RecoveryResource> {
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const site = read(machine)
    if (isDone(site) || waitedMs >= timeoutMs) return site
    yield pollMs
  }
}

function give(machine: Machine, signed: SignedStatement, secret?: string): void {
  machine.push({
    kind: 'request',
    requestId,
    request: { kind: 'order', signed, isForced: true, ...(secret === undefined ? {} : { secret }) },
  })
}

function lostIn(site: RecoveryResource): readonly NodeId[] {
  return absentNodes(site).map(({ nodeId }) => nodeId)
}

function epochWish(
  site: RecoveryResource,
  { nodeId: first }: RecoveryNode,
  from: 'running' | 'database' | Backup,
  newKeys = false,
): Wish {
  const wish = { kind: 'epoch', first, lost: lostIn(site).toSorted(), newKeys } as const
  if (typeof from === 'string') return { ...wish, source: { kind: from } }
  // The backup would bring back the keys that were replaced since.
  const isStale = from.manifest.clusterId === site.clusterId && from.manifest.epoch < site.rekeyedIn
  return { ...wish, source: { kind: 'backup', id: from.id, key: '00' }, newKeys: newKeys || isStale }
}

function requestOf(site: RecoveryResource, wish: Wish, serial: number): Statement {
  const { networkId, clusterId, epoch, generation, hash: parentHash } = site
  return { ...wish, networkId, clusterId, epoch, generation, parentHash, serial }
}
