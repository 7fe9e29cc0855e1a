import { membersById } from '../../src/core/model/member.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { MemberRecord } from '../../src/core/model/member.ts'
import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import type { SignedStatement } from '../../src/core/model/statement.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Violations } from './violations.ts'

/** The least time without news, as a share of `init_timeout`: clocks drift. */
const leastShare = 0.9

const queuedMax = 64

/** What one machine has heard of the initialiser of the grant that it holds. */
interface Hearing {
  readonly plan: ClusterPlan
  /** When it last heard something new; at first, when it came to hold the grant. */
  newsAt: number
  last: MemberRecord | undefined
  readonly said: Set<string>
  /** Records that have arrived. Several may be read in one turn, and only the last is seen after it. */
  arrived: readonly MemberRecord[]
  /** Whether this machine has said that the initialiser has stalled: it repeats that later, whatever it hears. */
  isGivenUp: boolean
}

/**
 * S6: an honest voter says that an initialiser has stalled only when it has heard nothing new of it for `init_timeout`.
 */
export function stallChecker(world: () => World, violations: Violations): Watcher {
  const hearings = new Map<number, Hearing>()
  /** The last records that arrived at each machine without a grant. Behind a slow disk, it reads them after the grant. */
  const queued = new Map<number, readonly MemberRecord[]>()
  const excused = new Set<number>()
  /** Identities that run on two machines. */
  const copied = new Set<NodeId | undefined>()

  const hold = ({ index, core }: Machine, plan: ClusterPlan): void => {
    const { phase, grant } = plan.header
    if (phase !== 'granted') hearings.delete(index)
    if (phase !== 'granted' || hearings.get(index)?.plan.header.grant?.number === grant?.number) return
    const last = recordOf(core, plan)
    const said = new Set(last === undefined ? [] : [wordOf(last)])
    const arrived = (queued.get(index) ?? []).filter(({ nodeId }) => nodeId === grant?.team[0])
    queued.delete(index)
    hearings.set(index, { plan, newsAt: world().timeline.now, last, said, arrived, isGivenUp: false })
  }

  /** Looks at the record of the initialiser as this machine knows it now. */
  const look = ({ index, core }: Machine): void => {
    const hearing = hearings.get(index)
    const record = hearing && recordOf(core, hearing.plan)
    if (hearing === undefined || record === undefined || record === hearing.last) return
    hearing.last = record
    const word = wordOf(record)
    if (!hearing.said.has(word)) hearing.newsAt = world().timeline.now
    hearing.said.add(word)
    const isRead = (one: MemberRecord): boolean =>
      (one.incarnation - record.incarnation || one.sequence - record.sequence) <= 0
    for (const one of hearing.arrived.filter(isRead)) hearing.said.add(wordOf(one))
    hearing.arrived = hearing.arrived.filter((one) => !isRead(one))
  }

  const judge = (machine: Machine, { statement, signer }: SignedStatement): void => {
    const hearing = hearings.get(machine.index)
    if (statement.kind !== 'stalled' || hearing === undefined || excused.has(machine.index)) return
    const { grant } = hearing.plan.header
    if (signer !== machine.identity?.id || statement.grant !== grant?.number || hearing.isGivenUp) return
    hearing.isGivenUp = true
    const { now } = world().timeline
    // Of two machines with one key, nobody can say whose word was heard.
    if (copied.has(grant?.team[0])) return
    const silentMs = now - hearing.newsAt
    if (silentMs >= leastShare * hearing.plan.body.spec.timers.initTimeoutMs) return
    const text = `says that the initialiser has stalled, ${(silentMs / 1_000).toFixed(1)} s after it showed progress`
    violations.add('S6', now, machine.index, text)
  }

  return {
    // A full disk may keep the plan for long after the machine has it.
    persisting: (machine, writes) => {
      for (const write of writes)
        if (write.op === 'put' && write.key === 'plan') hold(machine, (write.value as CertifiedPlan).plan)
    },
    // A copied disk brings its plan along.
    booted: (machine) => {
      const stored = machine.disk.document?.values.plan as CertifiedPlan | undefined
      if (stored !== undefined) hold(machine, stored.plan)
    },
    delivered: (_serial, _from, to, message) => {
      const signed =
        message.kind === 'gossip' ? message.records : message.kind === 'hello' ? [message.record] : []
      const records = signed.map(({ record }) => record)
      if (records.length === 0) return
      const hearing = hearings.get(to.index)
      if (hearing === undefined)
        return void queued.set(to.index, [...(queued.get(to.index) ?? []), ...records].slice(-queuedMax))
      const own = records.filter(({ nodeId }) => nodeId === hearing.plan.header.grant?.team[0])
      hearing.arrived = [...hearing.arrived, ...own]
    },
    settled: look,
    effect: (machine, effect) => {
      if (effect.kind === 'send' && effect.message.kind === 'statement') judge(machine, effect.message.signed)
    },
    fault: (fault) => {
      if (fault.kind === 'clone') copied.add(world().machines[fault.node]?.identity?.id)
      // A turn ends late where the disk is full.
      if (['clock-jump', 'lie', 'full-disk'].includes(fault.kind) && 'node' in fault) excused.add(fault.node)
    },
  }
}

/** An initialiser that fails and tries again repeats its words: those are no news. */
function wordOf({ phase, note }: MemberRecord): string {
  return `${phase} ${note}`
}

/** The record of the initialiser of this plan, as this machine has it. */
function recordOf(core: Machine['core'], { header }: ClusterPlan): MemberRecord | undefined {
  return core && membersById(core.glance().membership).get(header.grant?.team[0] ?? '')?.record
}
