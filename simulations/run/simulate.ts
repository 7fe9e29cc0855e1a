import { Aftermath } from '../checkers/aftermath.ts'
import { Apart } from '../checkers/apart.ts'
import { dataChecker } from '../checkers/data.ts'
import { epochChecker } from '../checkers/epochs.ts'
import { fenceChecker } from '../checkers/fences.ts'
import { Grants } from '../checkers/histories.ts'
import { clusterChecker } from '../checkers/clusters.ts'
import { witnessChecker } from '../checkers/witnesses.ts'
import { bootstrapChecker } from '../checkers/bootstrap.ts'
import type { CoverageName } from '../checkers/coverage.ts'
import { Coverage, coverageWatcher } from '../checkers/coverage.ts'
import { deathChecker } from '../checkers/deaths.ts'
import { durabilityChecker } from '../checkers/durability.ts'
import { executionChecker } from '../checkers/execution.ts'
import { lineageChecker } from '../checkers/lineage.ts'
import type { Lineages } from '../checkers/lineage.ts'
import type { Excused } from '../checkers/liveness.ts'
import { agree, coreToHeal, isOut, lacks, locksOutTwin, waitsForTwins } from '../checkers/liveness.ts'
import { memberListChecker } from '../checkers/member-lists.ts'
import { namingChecker } from '../checkers/naming.ts'
import { outsiderChecker } from '../checkers/outsiders.ts'
import { placeChecker } from '../checkers/places.ts'
import { plannerChecker } from '../checkers/planner.ts'
import { recordChecker } from '../checkers/records.ts'
import { Violations } from '../checkers/violations.ts'
import { hangChecker } from '../checkers/hangs.ts'
import { restartChecker } from '../checkers/restarts.ts'
import { releasesChecker } from '../checkers/releases.ts'
import { rolloutChecker } from '../checkers/roll-outs.ts'
import { settingsChecker } from '../checkers/settings.ts'
import { speechChecker } from '../checkers/speech.ts'
import { stallChecker } from '../checkers/stalls.ts'
import { successionChecker } from '../checkers/succession.ts'
import { trafficChecker } from '../checkers/traffic.ts'
import { voteChecker } from '../checkers/votes.ts'
import { voucherChecker } from '../checkers/vouchers.ts'
import type { Plan } from '../plan/plan.ts'
import { stream } from '../kernel/streams.ts'
import { rollOutEnds } from '../trials/roll-out.ts'
import { TrialSite } from '../trials/site.ts'
import { runTrial } from '../trials/trials.ts'
import type { CoreFactory } from '../world/core.ts'
import type { Watcher } from '../world/watcher.ts'
import { World } from '../world/world.ts'
import { RunDigest } from './digest.ts'
import { premiseOf } from './premise.ts'
import { Recorder } from './recorder.ts'
import { rescue } from './rescue.ts'
import type { SimulatedRun } from './result.ts'

/** How often the healed machines are checked. */
const pollEveryMs = 250

/** So long nobody founds a cluster who heard of one whose last disk is gone by now (docs/internals/protocol.md, "Bootstrap"). */
const forgetMs = 600_000

/** How a plan is run. */
export interface SimulateOptions {
  /** Keep a trace; slow, so not in bulk runs. */
  readonly record?: boolean
  /** What runs on the machines; the production core by default. */
  readonly core?: CoreFactory
  /** Watch the run besides the checkers. */
  readonly watchers?: readonly Watcher[]
  /** Called with the world each time this much virtual time has passed, up to the horizon. */
  readonly look?: { readonly everyMs: number; readonly at: (world: World) => void }
}

/**
 * Runs a plan: faults until the horizon, with S1 to S27 checked at every event; then the healed machines must form a
 * cluster or keep it, and pass the trials. Ends early at the first violation.
 */
export function simulate(plan: Plan, options: SimulateOptions = {}): SimulatedRun {
  // The world and its watchers need each other, so the watchers get the world when something happens.
  const made: { world?: World } = {}
  const getWorld = (): World => made.world as World
  const recorder = options.record === true ? new Recorder(plan, getWorld) : undefined
  const violations = new Violations()
  const coverage = new Coverage()
  const digest = new RunDigest(getWorld)
  const lineages = lineageChecker(getWorld, violations)
  const hasData = plan.hasData === true
  const books = { grants: new Grants(), apart: new Apart(getWorld) }
  const grants = hasData ? books.grants : undefined
  const watchers: Watcher[] = [
    ...(hasData
      ? [
          books.grants.watcher,
          epochChecker(getWorld, violations, coverage),
          fenceChecker(getWorld, violations, coverage, books.grants),
          dataChecker(getWorld, violations, coverage, books),
        ]
      : []),
    digest,
    coverageWatcher(coverage),
    lineages.watcher,
    durabilityChecker(getWorld, violations),
    executionChecker(getWorld, violations, grants),
    clusterChecker(getWorld, violations, () => isForked(lineages), grants),
    witnessChecker(getWorld, violations),
    ...(plan.places === undefined ? [] : [placeChecker(getWorld, violations)]),
    recordChecker(getWorld, violations),
    plannerChecker(getWorld, violations),
    voteChecker(getWorld, violations),
    bootstrapChecker(getWorld, violations),
    successionChecker(getWorld, violations),
    deathChecker(getWorld, violations),
    stallChecker(getWorld, violations),
    namingChecker(getWorld, violations),
    outsiderChecker(getWorld, violations),
    voucherChecker(getWorld, violations, coverage),
    settingsChecker(getWorld, violations, coverage),
    speechChecker(getWorld, violations),
    releasesChecker(getWorld, violations, coverage),
    memberListChecker(getWorld, violations),
    trafficChecker(getWorld, violations),
    hangChecker(getWorld, violations),
    restartChecker(getWorld, violations, coverage),
    rolloutChecker(getWorld, violations, coverage),
    {
      broke: (machine, error) => {
        const text = error instanceof Error ? `${error.message} ${stackLine(error)}` : String(error)
        violations.add('crash', getWorld().timeline.now, machine.index, text)
      },
    },
    ...(recorder === undefined ? [] : [recorder]),
    ...(options.watchers ?? []),
  ]
  const world = new World(plan, watchers, options.core)
  made.world = world
  const { timeline } = world
  if (plan.crypto === 'real') coverage.count('real keys and bytes')

  const advance = (until: number): boolean => {
    while (!violations.any && timeline.step(until)) checkForks(world, lineages, violations)
    return !violations.any
  }
  const { everyMs, at } = options.look ?? { everyMs: Number.POSITIVE_INFINITY, at: () => undefined }
  for (let next = everyMs; next <= plan.horizonMs && advance(next); next += everyMs) at(world)
  advance(plan.horizonMs)
  const healed = violations.any || hasData ? undefined : coreToHeal(world, isForked(lineages))
  let outcome = healed?.kind === 'core' ? converge(world, healed.machines, lineages, violations) : healed
  if (hasData && !violations.any) {
    const isSplit = (): boolean => lineages.found.split !== undefined
    outcome = rescue(world, {
      aftermath: new Aftermath(world, books),
      violations,
      coverage,
      advance,
      isSplit,
    })
  }
  const allActiveMs = outcome?.kind === 'formed' ? outcome.at : undefined
  if (allActiveMs !== undefined) coverage.count('healed and formed')
  if (allActiveMs !== undefined && healed?.kind === 'core') {
    const random = stream(plan.seed, 'trials')
    const time = { now: () => timeline.now, advance, random }
    const site = new TrialSite(world, healed.machines)
    const trials = (plan.trials ?? []).map((trial) => () => runTrial(trial, site, time))
    for (const isMade of [() => rollOutEnds(site, time), ...trials]) {
      const verdict = isMade()
      if (verdict.kind === 'well') coverage.count(verdict.seen)
      if (verdict.kind === 'broken' && !violations.any)
        violations.add(verdict.invariant, timeline.now, -1, verdict.text)
    }
  }

  if (world.wallClocks?.steps) coverage.count('clock set by its agent')
  if (world.wallClocks?.dates.replaced) coverage.count('invalid certificate replaced')
  const premise = premiseOf(world)
  if (!premise && isForked(lineages)) coverage.count(forkCause(plan))
  const text = `${digest.text}${violations.all.map(({ invariant }) => invariant).join('')}`
  return {
    result: {
      seed: plan.seed,
      events: digest.count,
      virtualMs: timeline.now,
      violations: violations.all,
      premise,
      forked: isForked(lineages),
      excused: outcome?.kind === 'excused' ? outcome.why : '',
      coverage: coverage.counts,
      formation: { charterMs: lineages.found.charterAt, activeMs: lineages.found.activeAt, allActiveMs },
      digest: text,
    },
    trace: recorder?.trace(),
  }
}

/**
 * Runs the healed machines until they lack nothing. If they run out of time, the world is judged as it is then: a plan
 * that was certified after the healing may need machines that an earlier fault destroyed. Undefined with a violation.
 */
function converge(
  world: World,
  core: readonly number[],
  lineages: Lineages,
  violations: Violations,
): { readonly kind: 'formed'; readonly at: number } | Excused | undefined {
  const { plan, timeline } = world
  world.heal(core)
  const end = plan.horizonMs + plan.patienceMs + (isFounded(world) ? 0 : forgetMs)
  for (let look = plan.horizonMs + pollEveryMs; look <= end; look += pollEveryMs) {
    while (!violations.any && timeline.step(look)) checkForks(world, lineages, violations)
    if (violations.any) return undefined
    // Stops at the first machine that lacks something.
    const isWell = owed(world, core).every((index) => lacks(world, world.machines[index]!) === undefined)
    if (isWell && agree(world, core)) return { kind: 'formed', at: timeline.now }
  }
  // A fork before the horizon may be found out only now.
  const asked = coreToHeal(world, isForked(lineages))
  if (asked.kind === 'excused') return asked
  if (locksOutTwin(world)) return { kind: 'excused', why: 'a copy of a machine has taken its new secret' }
  if (waitsForTwins(world)) return { kind: 'excused', why: 'a member of etcd runs on two machines' }
  for (const index of owed(world, core)) {
    const missing = lacks(world, world.machines[index]!)
    if (missing !== undefined) violations.add(missing.invariant, timeline.now, index, missing.text)
  }
  if (!violations.any) violations.add('L4', timeline.now, -1, 'the healed core does not hold one newest plan')
  return undefined
}

/** Whether any disk holds a plan. */
function isFounded({ machines }: World): boolean {
  return machines.some(({ disk }) => disk.document?.values.plan !== undefined)
}

/** Machines of the core that must be ready: all but those that leave or are banned. */
function owed(world: World, core: readonly number[]): readonly number[] {
  return core.filter((index) => !isOut(world, index))
}

function isForked({ charters, found }: Lineages): boolean {
  return charters.size > 1 || found.split !== undefined
}

/** S1, S2: a fork is a violation if the premise holds. */
function checkForks(world: World, lineages: Lineages, violations: Violations): void {
  if (!isForked(lineages) || violations.any) return
  const { charters, active, found } = lineages
  const { split } = found
  const { now } = world.timeline
  if (
    split !== undefined &&
    split.generation > 0 &&
    !split.voters.some((voter) => world.amnesiacs.has(voter))
  ) {
    violations.add('S1', split.at, split.node, `two plans of generation ${split.generation} were certified`)
  }
  if (!premiseOf(world)) return
  if (active.size > 1) violations.add('S2', now, -1, 'two clusters are active')
  if (charters.size > 1) violations.add('S1', now, -1, `${charters.size} charters were certified`)
}

function forkCause({ faults }: Plan): CoverageName {
  const kinds = new Set(faults.map(({ kind }) => kind))
  if (kinds.has('rollback')) return 'fork by a put-back disk'
  if (kinds.has('clone')) return 'fork by a copied disk'
  return kinds.has('lie') ? 'fork by a two-faced voter' : 'fork by surplus machines'
}

function stackLine(error: Error): string {
  return (error.stack ?? '').split('\n').find((line) => line.includes('/src/')) ?? ''
}
