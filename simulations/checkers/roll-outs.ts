import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedPlan, ClusterPlan } from '../../src/core/model/plan.ts'
import type { Release, Rollout } from '../../src/core/model/rollout.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { RolloutStatement } from '../../src/core/model/statement.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import { serversOf } from './evidence.ts'
import type { Finding, Violations } from './violations.ts'

/** So long a server may be off before the others notice it, and do not restart. */
const noticedMs = 15_000

/** The operator's settings of a roll-out. */
export function rolloutSettings(one: Rollout | RolloutStatement | undefined): unknown {
  const {
    image = null,
    config = null,
    pace = null,
    isPaused = false,
    without = [],
    channel = null,
    restart = null,
    ignoresHoldsIn = null,
  } = one ?? {}
  return [image, config, pace, isPaused, without.toSorted(), channel, restart, ignoresHoldsIn]
}

/** Whether these settings let their channel bring this image. The simulator's versions are plain numbers. */
export function mayFollow(
  { channel, isPaused, image }: Rollout | RolloutStatement,
  { version }: Release,
): boolean {
  const isNewer = version.localeCompare(image?.version ?? '', 'en', { numeric: true }) > 0
  return channel !== undefined && !isPaused && isNewer
}

/**
 * S21, S23, S25: how one plan changes the roll-out of its parent. Only an order changes what the operator decides, except
 * for a newer image of its channel. A turn ends by the word of its machine, and failures stay until an order that has seen them,
 * or such an image.
 */
export function rolloutViolations(before: ClusterPlan, after: ClusterPlan): readonly Finding[] {
  const [was, is] = [before, after].map(({ body }) => body.rollout ?? undefined)
  if (is === undefined) return was === undefined ? [] : [['S21', 'a roll-out is forgotten']]
  const { evidence, assignments } = after.body
  const order = evidence.flatMap(({ statement }) => (statement.kind === 'rollout' ? statement : []))[0]
  const findings: Finding[] = []
  const pushed = evidence.flatMap(({ statement }) => (statement.kind === 'release' ? statement.image : []))[0]
  const isFollowed = pushed !== undefined && was?.turns.length === 0 && mayFollow(was, pushed)
  if (
    !sameData(rolloutSettings(is), rolloutSettings(order ?? (isFollowed ? { ...was, image: pushed } : was)))
  )
    findings.push(['S21', 'what is rolled out changes, and nobody ordered that'])
  const words = evidence.flatMap(({ signer, statement }) =>
    statement.kind === 'turn-over' &&
    was?.turns.some((turn) => turn.nodeId === signer && turn.number === statement.turn) === true
      ? { nodeId: signer, fault: statement.fault }
      : [],
  )
  for (const { nodeId, number } of was?.turns ?? []) {
    const role = assignments.find((one) => one.nodeId === nodeId)?.role
    const mayEnd = role === undefined || (role === 'worker' && is.without.includes(nodeId))
    const goesOn = is.turns.some((turn) => turn.nodeId === nodeId && turn.number === number)
    if (!goesOn && !mayEnd && !words.some((word) => word.nodeId === nodeId))
      findings.push(['S23', `the turn of ${nodeId} ends without its word`])
  }
  const failed = [
    ...(was?.failures ?? []).filter(({ since }) =>
      order === undefined ? !isFollowed : since > order.generation,
    ),
    ...words.filter(({ fault }) => fault !== ''),
  ].filter(({ nodeId }) => !is.without.includes(nodeId))
  if (failed.some(({ nodeId }) => !is.failures.some((one) => one.nodeId === nodeId)))
    findings.push(['S25', 'a failure is forgotten, and no order has seen it'])
  const given = is.turns.filter(({ number }) => number === after.header.generation)
  if (given.length === 0) return findings
  if (failed.length > 0) findings.push(['S25', 'somebody gets a turn after a failure'])
  if (is.isPaused) findings.push(['S25', 'somebody gets a turn while the roll-out is paused'])
  if (is.image === null && is.config === null && is.restart?.imageId !== '')
    findings.push(['S25', 'somebody gets a turn, and nothing is rolled out'])
  return findings
}

/**
 * S23 to S25: machines restart for a roll-out by a turn of the newest certified plan alone, no server does while another one
 * is down by order, or has been down for so long that everybody knows it, and nobody while one does not come back.
 */
export function rolloutChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  let newest: ClusterPlan | undefined
  /** Machines that restart by order: until they prove themselves, or are up again with what they had. */
  const restarting = new Set<number>()
  const offSince = new Map<number, number>()
  /** By machine: when its last pause ends. It notices nothing before. */
  const pausedUntil = new Map<number, number>()
  /** Every lease that a plan has issued, as `node number`. */
  const issued = new Set<string>()

  /** The other machines that have the key of this one. The cluster sees them as one node. */
  const twinsOf = (index: number): readonly Machine[] => {
    const { machines } = world()
    const id = machines[index]?.disk.document?.identity.id
    return machines.filter(
      (one) => one.index !== index && id !== undefined && one.disk.document?.identity.id === id,
    )
  }
  const isUpOnTwin = (index: number): boolean =>
    twinsOf(index).some((twin) => twin.isOn && !restarting.has(twin.index))

  const broken = (invariant: 'S23' | 'S24' | 'S25', machine: number, text: string): void =>
    violations.add(invariant, world().timeline.now, machine, text)

  const checkRestart = (machine: Machine, turn: number | null): void => {
    const id = machine.disk.document?.identity.id ?? ''
    if (newest === undefined) return
    const { rollout } = newest.body
    const isServer = (node: NodeId): boolean => serversOf(newest!).some(({ nodeId }) => nodeId === node)
    const isGone = !newest.body.assignments.some(({ nodeId }) => nodeId === id)
    const isGivenUp = rollout?.without.includes(id) === true && !isServer(id)
    const hasTurn = rollout?.turns.some(({ nodeId, number }) => nodeId === id && number === turn) === true
    const isReleasedByTwin = issued.has(`${id} ${turn}`) && twinsOf(machine.index).length > 0
    if (!hasTurn && !isGone && !isGivenUp && !isReleasedByTwin)
      broken('S23', machine.index, 'restarts, and it is not its turn')
    if (!isServer(id)) return
    for (const { index, disk } of world().machines) {
      const other = disk.document?.identity.id ?? ''
      if (other === id || !isServer(other) || rollout?.without.includes(other) === true) continue
      if (isUpOnTwin(index)) continue
      if (restarting.has(index)) broken('S24', machine.index, `restarts while machine ${index} does`)
      const since = Math.max(
        offSince.get(index) ?? Number.POSITIVE_INFINITY,
        pausedUntil.get(machine.index) ?? 0,
      )
      const forMs = world().timeline.now - since
      if (forMs > noticedMs)
        broken('S24', machine.index, `restarts, and machine ${index} is off for ${Math.round(forMs)} ms`)
    }
  }

  /** A machine that hangs in the new image has not failed yet by its own word. */
  const checkLeases = ({ header, body }: ClusterPlan): void => {
    if (body.rollout?.turns.some(({ number }) => number === header.generation) !== true) return
    const lateMs = body.spec.timers.deadAfterMs + noticedMs
    for (const index of restarting) {
      const id = world().machines[index]?.disk.document?.identity.id
      const isWanted =
        body.assignments.some(({ nodeId }) => nodeId === id) && !body.rollout.without.includes(id!)
      if (!isWanted || isUpOnTwin(index)) continue
      if (world().timeline.now > (offSince.get(index) ?? Number.POSITIVE_INFINITY) + lateMs)
        broken('S25', index, 'restarted and does not come back, and somebody else gets a turn')
    }
  }

  return {
    persisted: (_machine, writes) => {
      for (const write of writes) {
        if (write.op === 'append' || write.key !== 'plan') continue
        const { plan } = write.value as CertifiedPlan
        if (plan.header.generation <= (newest?.header.generation ?? -1)) continue
        newest = plan
        for (const { nodeId, number } of plan.body.rollout?.turns ?? []) issued.add(`${nodeId} ${number}`)
        checkLeases(plan)
        if (plan.body.evidence.some(({ statement }) => statement.kind === 'release'))
          coverage.count(
            plan.body.rollout?.channel?.isDelegated
              ? 'image came from Kubernetes'
              : 'image came from a channel',
          )
      }
    },
    fault: (fault) => {
      if (fault.kind === 'pause') pausedUntil.set(fault.node, fault.at + fault.forMs)
    },
    stopping: ({ index }) => void offSince.set(index, world().timeline.now),
    booted: ({ index }) => {
      offSince.delete(index)
      if (world().systems.diskOf(index).trial === undefined) restarting.delete(index)
    },
    system: ({ machine: index, what, parts, turn }) => {
      const machine = world().machines[index] as Machine
      if (what === 'restarts' || what === 'goes down') checkRestart(machine, turn)
      if (what === 'restarts') restarting.add(index)
      if (what === 'proves itself') restarting.delete(index)
      if (what === 'restarts' && parts.filter(({ kind }) => kind !== 'restart').length > 1)
        coverage.count('image and configuration in one restart')
      for (const { kind } of parts) {
        if (kind === 'restart' && what === 'goes down') coverage.count('machine rebooted for a restart')
        const noun = kind === 'image' ? kind : 'configuration'
        if (what === 'proves itself') coverage.count(`${noun} proved itself`)
        if (what === 'falls back') coverage.count(`${noun} taken back`)
      }
    },
  }
}
