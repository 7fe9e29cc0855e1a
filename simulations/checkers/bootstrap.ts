import { isLarge } from '../../src/core/membership/throttle.ts'
import { ballotKey } from '../../src/core/consensus/ballot.ts'
import type { Message } from '../../src/core/model/message.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { BootstrapSetting, ClusterSpec } from '../../src/core/model/spec.ts'
import { describeBootstrap } from '../../src/core/model/spec.ts'
import type { Ballot, CertifiedHeader, CharterTerms } from '../../src/core/model/plan.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import { isLive, specOf } from '../world/wishes.ts'
import type { Violations } from './violations.ts'

/** The whole view of a machine is expensive, so it is checked once in this many turns. */
const checkedTurns = 16

/** Half as long as a machine remembers a plan that nobody connected holds, since its clock may be wrong. */
const rememberedMs = 300_000

/**
 * S2: what a machine must do before it founds a cluster or follows one. A broken rule seldom leads to a second charter,
 * which is no violation outside the premise. So the rules themselves are checked:
 *  * `expect`, `tolerate`: no vote from a machine that knows enough machines for two clusters;
 *  * `auto`: no vote for a list that lacks a machine which the voter knows, and nobody on it is left out without order;
 *  * `voters`: no vote from a machine that is not listed;
 *  * no vote for a charter of another setting or another spec than the voter's own, and none from a live system;
 *  * join beats init: no vote from a machine that was told of a certified plan by one whose word counts;
 *  * no newcomer follows a plan without fresh answers from a majority of its newest voters. Under restricted
 *    admission that includes a voter that missed the charter, whose own word counts beside another's.
 */
export function bootstrapChecker(world: () => World, violations: Violations): Watcher {
  /** By machine: identities that it had written down before this turn. */
  const known: (readonly string[])[] = []
  /** By machine and ballot: the terms that it has offered or was offered. A liar offers several in one ballot. */
  const charters = new Map<string, readonly CharterTerms[]>()
  const noteTerms = ({ index }: Machine, message: Message): void => {
    if ((message.kind !== 'prepare' && message.kind !== 'propose') || message.terms === null) return
    const { terms, ballot } = message
    const key = `${index} ${ballotKey(ballot)}`
    const before = charters.get(key) ?? []
    if (!before.some((one) => sameData(one, terms))) charters.set(key, [...before, terms])
  }
  /** By ballot: the spec of the charter that is proposed in it. */
  const specs = new Map<string, ClusterSpec>()
  /** By machine: which nodes and which machines, by number, have told it of which cluster since its start. */
  const told = new Map<number, Set<string>>()
  const news = new PlanNews()
  /** Machines that heard votes for a charter in this boot, perhaps in promises: they may have counted them themselves. */
  const counting = new Set<number>()
  /** Machines that were sent a charter with its body. */
  const sentCharter = new Set<number>()

  let turns = 0

  const broken = (machine: Machine, text: string): void =>
    violations.add('S2', world().timeline.now, machine.index, text)
  const remember = (machine: Machine): void => {
    const seen = machine.disk.document?.values.seen as { readonly ids: readonly string[] } | undefined
    known[machine.index] = seen?.ids ?? []
  }

  const checkSend = (machine: Machine, message: Message): void => {
    if (message.kind === 'prepare' || message.kind === 'propose') {
      if (message.terms === null) return
      noteTerms(machine, message)
      if (message.kind === 'propose') specs.set(ballotKey(message.ballot), message.plan.body.spec)
    } else if ((message.kind === 'promise' || message.kind === 'accept') && message.generation === 0) {
      const violation =
        voteViolation(machine, message.ballot) ??
        (message.kind === 'accept' ? specViolation(machine, message.ballot) : undefined)
      if (violation !== undefined) broken(machine, violation)
    }
  }

  /** Why this machine may not vote in a ballot for a charter; undefined: it may. */
  const voteViolation = (machine: Machine, ballot: Ballot): string | undefined => {
    const { plan, timeline } = world()
    if (isLive(plan, machine.index)) return 'votes as a live system'
    if (news.hasReached(machine, timeline.now))
      return 'votes for a charter after it was told of a certified plan'
    const offered = charters.get(`${machine.index} ${ballotKey(ballot)}`) ?? [undefined]
    const found = offered.map((terms) => termsViolation(machine, terms))
    return found.includes(undefined) ? undefined : found[0]
  }

  const termsViolation = (machine: Machine, terms: CharterTerms | undefined): string | undefined => {
    const site = world()
    const { plan, identities } = site
    const own = site.bootstrapOf(machine.index)
    const [wanted, offered] = [own, terms?.setting ?? own].map(describeBootstrap)
    if (wanted !== offered) return `votes for a charter with ${offered}, and has ${wanted} itself`
    // A live system never votes, and does not count.
    const ids = (known[machine.index] ?? []).filter((id) => !isLive(plan, identities.get(id)))
    if (terms?.without.some((id) => !site.operator.excluded.has(id)) === true)
      return 'votes for a charter without a machine that the operator has not excluded'
    return settingViolation(own, machine.identity?.id ?? '', ids, terms?.list)
  }

  const specViolation = ({ index }: Machine, ballot: Ballot): string | undefined => {
    const spec = specs.get(ballotKey(ballot))
    const isOwn = spec === undefined || sameData(spec, specOf(world().plan, index))
    return isOwn ? undefined : 'votes for a charter with another spec than its own'
  }

  /**
   * S11: whomever a machine has heard of is on its disk, so that a power loss does not make it forget them. In a large
   * network, where this is not checked, it stores them in batches, before it sends anything that follows from them.
   */
  const checkWritten = (machine: Machine): void => {
    if (isLarge(world().machines.length)) return
    const { length } = known[machine.index] ?? []
    const seen = machine.core?.view().seen.length ?? length
    if (seen === length) return
    const text = `has heard of ${seen} machines, and written down ${length}`
    violations.add('S11', world().timeline.now, machine.index, text)
  }

  const checkFollowed = (machine: Machine, links: readonly CertifiedHeader[]): void => {
    const headers = links.map((link) => link.header)
    const [first, newest] = [headers[0], headers.at(-1)]
    const self = machine.identity?.id ?? ''
    if (first === undefined || newest === undefined || first.generation !== 0) return
    const isNamed = first.voters.includes(self)
    if (headers.length === 1 && (isNamed || counting.has(machine.index))) return
    // It may have adopted the charter itself, and the next plans in the same turn.
    if (isNamed && (sentCharter.has(machine.index) || counting.has(machine.index))) return
    if (isNamed && machine.token.admission === 'open') return
    // A node whose own vote founded the cluster is no newcomer.
    if (links[0]?.certificate.votes.some(({ voter }) => voter === self) === true) return
    const words = told.get(machine.index)
    // A late message may come from a machine that has another identity by now.
    const answered = newest.voters.filter((id) =>
      [id, world().identities.get(id)].some((teller) => words?.has(`${teller} ${first.clusterId}`)),
    )
    const own = isNamed && answered.length > 0 ? newest.voters.filter((id) => id === self) : []
    if (2 * new Set([...answered, ...own]).size <= newest.voters.length)
      broken(machine, `follows a plan on the word of ${answered.length} of ${newest.voters.length} voters`)
  }

  return {
    booted: (machine) => {
      remember(machine)
      told.set(machine.index, new Set())
      news.forget(machine)
      counting.delete(machine.index)
    },
    settled: (machine) => {
      remember(machine)
      turns += 1
      if (turns % checkedTurns === 0 && (machine.disk.document?.chain.length ?? 0) === 0)
        checkWritten(machine)
    },
    delivered: (_serial, from, to, message) => {
      noteTerms(to, message)
      if (message.kind === 'accept' || (message.kind === 'promise' && message.accepted !== null))
        counting.add(to.index)
      if (message.kind === 'plan-announce' && isBelieved(from, to)) news.tell(to, world().timeline.now)
      if (message.kind === 'plan-chain' && message.newest?.plan.header.generation === 0)
        sentCharter.add(to.index)
      const clusterId =
        message.kind === 'plan-announce'
          ? message.clusterId
          : message.kind === 'plan-chain'
            ? message.newest?.plan.header.clusterId
            : undefined
      // It matters until the machine follows a plan.
      if (clusterId === undefined || (to.disk.document?.chain.length ?? 0) > 0) return
      for (const teller of [from.identity?.id, from.index]) told.get(to.index)?.add(`${teller} ${clusterId}`)
    },
    effect: (machine, effect) => {
      if (effect.kind === 'send') checkSend(machine, effect.message)
    },
    persisting: (machine, writes) => {
      if ((machine.disk.document?.chain.length ?? 0) > 0) return
      checkFollowed(
        machine,
        writes.flatMap((write) => (write.op === 'append' ? [write.value as CertifiedHeader] : [])),
      )
    },
  }
}

/** Where admission is not open, the word of a peer counts once it has shown its pass, which is in its record. */
function isBelieved(from: Machine, { token, core }: Machine): boolean {
  if (token.admission === 'open') return true
  return core?.glance().membership.members.some(({ record }) => record.nodeId === from.identity?.id) === true
}

/** Why a machine that knows these others may not vote for a charter under its own setting; undefined: it may. */
function settingViolation(
  setting: BootstrapSetting,
  self: string,
  known: readonly string[],
  list: readonly string[] | undefined,
): string | undefined {
  switch (setting.mode) {
    case 'voters':
      return setting.voters.includes(self) ? undefined : 'votes for a charter although it is not listed'
    case 'auto':
      return list === undefined || known.every((id) => list.includes(id))
        ? undefined
        : 'votes for a list that lacks a machine which it knows'
    case 'expect':
    case 'tolerate': {
      const quorum = setting.expect - (setting.mode === 'tolerate' ? setting.tolerate : 0)
      return known.length < 2 * quorum ? undefined : `votes although it knows ${known.length} machines`
    }
  }
}

/** Which machines were told that there is a certified plan. */
class PlanNews {
  /** By machine: the turn in which it learns of the plan, and until when it remembers that. */
  readonly #told = new Map<number, { readonly turn: number; readonly until: number }>()

  tell({ index, turns }: Machine, now: number): void {
    const before = this.#told.get(index)
    const turn = before !== undefined && now < before.until ? before.turn : turns + 1
    this.#told.set(index, { turn, until: now + rememberedMs })
  }

  /** Only after the turn in which it learns of the plan: in that one it may have voted first. */
  hasReached({ index, turns }: Machine, now: number): boolean {
    const told = this.#told.get(index)
    return told !== undefined && turns > told.turn && now < told.until
  }

  forget({ index }: Machine): void {
    this.#told.delete(index)
  }
}
