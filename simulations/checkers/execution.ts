import type { K3sRecord } from '../../src/core/k3s/record.ts'
import type { CertifiedHeader, CertifiedPlan } from '../../src/core/model/plan.ts'
import { assignmentOf } from '../../src/core/model/plan.ts'
import type { Etcd, K3sEvent } from '../world/k3s-parts.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import { premiseOf } from '../run/premise.ts'
import type { Invariant } from '../run/result.ts'
import type { Grants, Headers } from './histories.ts'
import { contains, grantIn, headersOn, healsOf, restoreIn } from './histories.ts'
import type { Finding, Violations } from './violations.ts'

/** How long a machine may take to stop a start of k3s that a newer plan forbids: two looks at k3s, and a step. */
const overtakenMs = 5_000

/** What a machine has on its disk. */
interface Held {
  readonly plan: CertifiedPlan['plan'] | undefined
  readonly record: K3sRecord | undefined
  readonly chain: Headers
}

/**
 * S3, S4, S5, S6, S13, S14: compares every step of k3s, and everything that k3s and etcd do, with the plan on the
 * machine's own disk at that moment.
 */
export function executionChecker(world: () => World, violations: Violations, grants?: Grants): Watcher {
  /** Statements that were sent, by machine and grant: two machines with one key each know only their own. */
  const stated = new Set<string>()
  /** The same with the CA: two machines with one key can each have made one. */
  const statedCas = new Set<string>()
  /** What a machine held when it last asked for a start. There are several states if it took a plan in that turn. */
  const startedWith = new Map<number, readonly Held[]>()
  /** What a machine held when it last began to put its data aside for an epoch. */
  const clearingWith = new Map<number, Headers>()
  const planTakenAt = new Map<number, number>()
  /** When a machine last tried to stop k3s. The step may fail, and is tried again ever more rarely. */
  const triedToStopAt = new Map<number, number>()
  /** When a clock that has jumped back is where it was. Until then, the wait after a failed step does not pass. */
  const caughtUpAt = new Map<number, number>()
  /** What a machine held before the plan that it takes in this turn. */
  const heldBefore = new Map<number, Held>()
  const initialisedGrants = new Map<string, number>()
  /** CAs that an active plan names. */
  const activeAuthorities = new Set<string>()
  const broken = (invariant: Invariant, node: number, text: string): void =>
    violations.add(invariant, world().timeline.now, node, text)

  const heldBy = (machine: Machine): Held => {
    const { values = {} } = machine.disk.document ?? {}
    return {
      plan: (values.plan as CertifiedPlan | undefined)?.plan,
      record: values.k3s as K3sRecord | undefined,
      chain: headersOn(machine),
    }
  }

  /**
   * Judges how k3s enters etcd. If the machine took a plan shortly before, or has tried in vain to stop k3s since, its
   * state at the start of k3s counts.
   */
  const judgeEntry = (machine: Machine, violationsOf: (held: Held) => readonly Finding[]): void => {
    const takenAt = planTakenAt.get(machine.index) ?? -Infinity
    const triedAt = triedToStopAt.get(machine.index)
    const hasTried = triedAt !== undefined && triedAt >= takenAt
    const dueAt = Math.max(takenAt, caughtUpAt.get(machine.index) ?? -Infinity) + overtakenMs
    const isExcused = hasTried || world().timeline.now <= dueAt
    const started = isExcused ? startedWith.get(machine.index) : undefined
    judge(machine, started ?? [heldBy(machine)], violationsOf)
  }

  /** It is enough that one state allows it; otherwise the flaws of the first one are reported. */
  const judge = (
    machine: Machine,
    states: readonly Held[],
    violationsOf: (held: Held) => readonly Finding[],
  ): void => {
    const verdicts = states.map(violationsOf)
    if (verdicts.some((findings) => findings.length === 0)) return
    for (const [invariant, text] of verdicts[0] ?? []) broken(invariant, machine.index, text)
  }

  /** Whether others are members of an earlier cluster of the same grant. */
  const hasOthers = (machine: Machine, made: K3sEvent['etcd']): boolean =>
    [...world().k3s.etcds.values()].some(
      (etcd) =>
        etcd !== made &&
        etcd.token === made?.token &&
        etcd.members.some((member) => member.machine !== machine.index),
    )

  const checkMade = ({ etcd }: K3sEvent, machine: Machine): void => {
    const self = machine.identity?.id ?? ''
    judgeEntry(machine, ({ plan, record }) => {
      const grant = plan?.header.grant
      const findings: Finding[] = []
      if (grant?.team[0] !== self) findings.push(['S3', 'makes a cluster without a grant to it'])
      if (record?.grant !== grant?.number || record?.initialised !== true)
        findings.push(['S3', 'makes a cluster that its record does not announce'])
      // A restored disk has forgotten its statement, but the servers that joined its cluster have not.
      const isBound = !world().amnesiacs.has(self) || (hasOthers(machine, etcd) && premiseOf(world()))
      if (stated.has(`${machine.index} ${self} ${grant?.number}`) && isBound)
        findings.push(['S3', `makes the cluster of grant ${grant?.number} again after its statement`])
      return findings
    })
  }

  const checkJoined = ({ etcd }: K3sEvent, machine: Machine): void => {
    if (etcd === undefined) return
    if (etcd.members.filter((member) => member.learner).length > 1)
      broken('S6', machine.index, 'etcd has two learners')
    const self = machine.identity?.id ?? ''
    judgeEntry(machine, ({ plan, record, chain }) => {
      if (plan === undefined) return [['S5', 'joins an etcd without a plan']]
      if (plan.header.phase !== 'active') {
        const isOfTeam = teamOf(record, chain, plan)?.includes(self) === true
        return isOfTeam ? [] : [['S5', 'joins before active and is not of the team']]
      }
      const findings: Finding[] = []
      if (plan.body.caHash !== etcd.authority) findings.push(['S5', 'joins a cluster with another CA'])
      if (assignmentOf(plan.body, self)?.role !== 'control-plane')
        findings.push(['S5', 'joins etcd as a worker'])
      return findings
    })
  }

  /** etcd would promote a learner that does not run, and count it towards its quorum. */
  const checkPromotion = ({ index }: Machine): void => {
    const { k3s } = world()
    const { key = '', memberId } = k3s.placeOf(index).etcd ?? {}
    const member = k3s.etcds.get(key)?.members.find(({ id }) => id === memberId)
    if (member?.learner === true && member.since === undefined)
      broken('S6', index, 'asks for the promotion of a learner that does not run')
  }

  /** A first server with an older disk has restored etcd a second time, and no client has written to that one. */
  const isRestoredAgain = ({ identity }: Machine, { key, writes, restoredWrites }: Etcd): boolean => {
    const grant = grants?.of(key)
    const [original] = [...world().k3s.etcds.keys()].filter(
      (one) => grants?.of(one)?.origin === grant?.origin,
    )
    const isUnused = writes.length === restoredWrites
    return (
      grant?.origin !== undefined && original !== key && isUnused && world().amnesiacs.has(identity?.id ?? '')
    )
  }

  /** Data of an earlier epoch stays until the new one is active. That of a dropped side goes immediately. */
  const isOutdated = ({ key }: Etcd, chain: Headers): boolean => {
    if (chain.length === 0 || grants?.isReplaced(key, chain) !== true) return false
    const made = grants.of(key)!
    const isOver = chain.some(
      ({ phase, grant }) => phase === 'active' && (grant?.number ?? 0) > made.generation,
    )
    return isOver || !contains(chain, made)
  }

  const checkCleared = ({ etcd }: K3sEvent, machine: Machine): void => {
    const { plan, record, chain } = heldBy(machine)
    const member = world().k3s.placeOf(machine.index).etcd
    if (etcd === undefined || member === undefined || plan === undefined) return
    if (!etcd.members.some((one) => one.id === member.memberId)) return
    // A heal may have moved the machine to another chain while the step ran.
    if ([chain, clearingWith.get(machine.index) ?? []].some((headers) => isOutdated(etcd, headers))) return
    if (wasDropped(machine, chain) || isRestoredAgain(machine, etcd)) return
    const wasActive = chain.some(
      (header) => header.phase === 'active' && header.grant?.number === record?.grant,
    )
    const revoked = (record?.grant ?? 0) < (plan.header.grant?.number ?? 0) && !wasActive
    if (revoked && !activeAuthorities.has(etcd.authority)) return
    broken('S13', machine.index, `etcd data leave the disk while etcd lists member ${member.memberId}`)
  }

  const checkRunning = (machine: Machine): void => {
    const place = world().k3s.placeOf(machine.index)
    const { plan, record, chain } = heldBy(machine)
    if (place.role === 'agent') {
      // A worker keeps its pods during a restore, and is stopped after it, or after a heal.
      const isOfEarlierEpoch =
        restoreIn(grantIn(chain)) !== undefined && record?.grant !== plan?.header.grant?.number
      if (isOfEarlierEpoch || record?.isAbandoned === true) return
      if (plan?.header.phase !== 'active') broken('S5', machine.index, 'an agent runs before active')
      else if (place.authority !== plan.body.caHash)
        broken('S5', machine.index, 'an agent runs under another CA')
      return
    }
    // Data of a revoked grant must be moved away before k3s runs under the next one.
    judgeEntry(machine, (held) => {
      if (place.authority !== held.record?.secrets?.caHash)
        return [['S4', 'a server runs on the data of another grant']]
      const isOther = held.plan?.header.phase === 'active' && place.authority !== held.plan.body.caHash
      return isOther ? [['S4', 'a server runs under another CA than that of the active plan']] : []
    })
    if (plan?.header.phase === 'active') return
    judgeEntry(machine, (held) =>
      isActive(held)
        ? []
        : firewallViolations(place.access?.allow, held.plan, teamOf(held.record, held.chain, held.plan)),
    )
  }

  /** S5: the token of k3s pins the CA of the active plan, or before that the CA that the initialiser stated. */
  const secretsViolations = (machine: Machine, { plan, record }: Held): readonly Finding[] => {
    const grant = plan?.header.grant
    if (plan === undefined || grant === null || grant === undefined) return []
    if (plan.header.phase !== 'active' && grant.team[0] === machine.identity?.id) return []
    const caHash = record?.secrets?.caHash
    const isKnown =
      plan.header.phase === 'active'
        ? caHash === plan.body.caHash
        : statedCas.has(`${grant.team[0]} ${grant.number} ${caHash}`)
    return isKnown ? [] : [['S5', 'starts k3s with the secrets of another CA']]
  }

  const firewallViolations = (
    access: unknown,
    plan: Held['plan'],
    members: readonly string[] = plan?.header.grant?.team ?? [],
  ): readonly Finding[] => {
    const team = members.map((node) => plan && assignmentOf(plan.body, node))
    const allowed = new Set(team.flatMap((one) => (one === undefined ? [] : [one.address4, one.address6])))
    const open = !Array.isArray(access) || access.some((address) => !allowed.has(address as string))
    return open ? [['S14', 'the API is open to more than the team before active']] : []
  }

  return {
    effect: (machine, effect) => {
      if (effect.kind !== 'send' || effect.message.kind !== 'statement') return
      const { statement, signer } = effect.message.signed
      if (statement.kind === 'initialised' && signer === machine.identity?.id) {
        stated.add(`${machine.index} ${signer} ${statement.grant}`)
        statedCas.add(`${signer} ${statement.grant} ${statement.caHash}`)
      }
    },
    persisting: (machine, writes) => {
      for (const write of writes) {
        if (write.op === 'append') continue
        if (write.key === 'k3s') {
          const { grant, initialised, clusterId, isAbandoned } = write.value as K3sRecord
          const key = `${machine.identity?.id} ${clusterId}`
          // Grants are numbered within a chain.
          if (isAbandoned === true) initialisedGrants.delete(key)
          if (!initialised || isAbandoned === true) continue
          if (
            (initialisedGrants.get(key) ?? -1) > grant &&
            !world().amnesiacs.has(machine.identity?.id ?? '')
          ) {
            broken('S4', machine.index, `initialised falls back to grant ${grant}`)
          }
          initialisedGrants.set(key, grant)
        } else if (write.key === 'plan') {
          if (!heldBefore.has(machine.index)) heldBefore.set(machine.index, heldBy(machine))
          const { header, body } = (write.value as CertifiedPlan).plan
          if (header.phase === 'active') activeAuthorities.add(body.caHash)
        }
      }
    },
    fault: (fault) => {
      if (fault.kind === 'clock-jump' && fault.byMs < 0) caughtUpAt.set(fault.node, fault.at - fault.byMs)
    },
    persisted: (machine, writes) => {
      if (writes.some((write) => write.op !== 'append' && write.key === 'plan'))
        planTakenAt.set(machine.index, world().timeline.now)
    },
    stepping: (machine, step) => {
      const isForEpoch = step.kind === 'restore' || (step.kind === 'clear' && step.sealAs !== undefined)
      if (step.kind === 'stop' || isForEpoch) triedToStopAt.set(machine.index, world().timeline.now)
      if (step.kind === 'clear') clearingWith.set(machine.index, isForEpoch ? headersOn(machine) : [])
      if (step.kind === 'promote') checkPromotion(machine)
      if (step.kind !== 'start' && step.kind !== 'configure') return
      const now = heldBy(machine)
      const before = heldBefore.get(machine.index)
      // The record of this step may have been written together with the new plan.
      const between = before && { ...before, record: now.record }
      const states = before && between ? [now, before, between] : [now]
      if (step.kind === 'start' && step.role === 'server-init' && now.record?.stated === true)
        broken('S3', machine.index, 'starts k3s with cluster-init again after its statement')
      if (step.kind === 'start') startedWith.set(machine.index, states)
      judge(machine, states, (held) => [
        ...(step.kind === 'start' ? secretsViolations(machine, held) : []),
        ...(step.role === 'agent' || isActive(held) ? [] : firewallViolations(step.allow, held.plan)),
      ])
    },
    settled: (machine) => heldBefore.delete(machine.index),
    stopping: (machine) => heldBefore.delete(machine.index),
    k3s: (event) => {
      const machine = world().machines[event.machine] as Machine
      if (event.what === 'cluster made') checkMade(event, machine)
      else if (event.what === 'joined') checkJoined(event, machine)
      else if (event.what === 'cleared') checkCleared(event, machine)
      else if (event.what === 'running') checkRunning(machine)
    },
  }
}

/**
 * Whether a heal has made the machine give up its data, although its etcd is this chain's: it was the first server of a
 * dropped epoch, so that its disk may hold either database, or it had left this chain before a crossing heal kept it.
 */
function wasDropped({ disk, identity }: Machine, chain: Headers): boolean {
  const { chain: log = [], values = {} } = disk.document ?? {}
  const left = (log as CertifiedHeader[])
    .map(({ header }) => header)
    .filter((header) => !contains(chain, header))
  const isCrossed = chain.some((header) => healsOf(left, header).length > 0)
  return (
    (values.k3s as K3sRecord | undefined)?.isAbandoned === true &&
    (isCrossed || left.some((header) => restoreIn(header)?.first === identity?.id))
  )
}

/** Whether the machine's k3s belongs to a cluster that has become active. It may adopt that and a restore in one turn. */
function isActive({ plan, record, chain }: Held): boolean {
  return (
    plan?.header.phase === 'active' ||
    (restoreIn(grantIn(chain)) !== undefined &&
      chain.some(({ phase, grant }) => phase === 'active' && grant?.number === record?.grant))
  )
}

/** The team of the grant that a machine's k3s belongs to: a start may be under way when its grant is revoked. */
function teamOf(
  record: K3sRecord | undefined,
  chain: Headers,
  plan: CertifiedPlan['plan'] | undefined,
): readonly string[] | undefined {
  const own = chain.find((header) => header.grant?.number === record?.grant)
  return (own ?? plan?.header)?.grant?.team
}
