import type { Message } from '../../src/core/model/message.ts'
import type { CertifiedHeader, CertifiedPlan, PlanHeader } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import type { Invariant } from '../run/result.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'
import type { World } from '../world/world.ts'
import type { Coverage } from './coverage.ts'
import { operatorsOf } from './evidence.ts'
import type { Headers } from './histories.ts'
import { contains, epochIn, headersOn, healsOf, historyIn, minorityLeft, planOn } from './histories.ts'
import type { Violations } from './violations.ts'

/** R1, R2, R3, and the part of R7 about requests: how epochs begin, judged by disks, messages and the operator's books. */
export function epochChecker(world: () => World, violations: Violations, coverage: Coverage): Watcher {
  /** The plans that have begun an epoch, by their history. */
  const begun = new Map<string, CertifiedHeader>()
  /** The history of every plan that was on a disk, by its hash. */
  const histories = new Map<string, string>()
  /** Each machine's history before its present turn. */
  const historyBefore = new Map<number, string>()
  const broken = (invariant: Invariant, { index }: Machine, text: string): void =>
    violations.add(invariant, world().timeline.now, index, text)

  const checkRequest = (machine: Machine, header: PlanHeader, parent: PlanHeader | undefined): void => {
    const { request, epoch } = header
    const isOrdered = world().disasters.rescuer.signed.some((one) => sameData(one, request?.statement))
    if (request !== undefined && !isOrdered)
      broken('R1', machine, 'follows a request that no operator has signed')
    const isBeginning = epochIn(header) !== undefined
    if (parent !== undefined && epoch !== parent.epoch + Number(isBeginning))
      broken('R1', machine, `epoch ${epoch} follows epoch ${parent.epoch}`)
    if (parent !== undefined && isBeginning === (historyIn(header) === historyIn(parent)))
      broken('R1', machine, 'the history does not change together with the epoch')
  }

  const checkBeginning = (machine: Machine, link: CertifiedHeader, parent: PlanHeader): void => {
    const { header, certificate } = link
    const request = epochIn(header)
    if (request === undefined || begun.has(historyIn(header))) return
    const left = minorityLeft(header, parent.voters)
    const signers = certificate.votes.map(({ voter }) => voter)
    const rivals = [...begun.values()].filter((other) => other.header.parentHash === header.parentHash)
    begun.set(historyIn(header), link)
    coverage.count(left === undefined ? 'epoch begun by the voters' : 'epoch begun by an arbiter')
    coverage.count(`epoch from ${request.source.kind}`)
    if (left?.length === 0) coverage.count('epoch begun without any voter')
    if (parent.phase !== 'active') coverage.count('epoch begun during a restore')
    if (rivals.length > 0) coverage.count('two epochs on one plan')
    for (const other of rivals) {
      const theirs = other.certificate.votes.map(({ voter }) => voter)
      // An older disk has forgotten what it certified.
      if (left === undefined || theirs.some((id) => world().amnesiacs.has(id))) continue
      const otherLeft = minorityLeft(other.header, parent.voters)
      const isSameLoss =
        sameData(request.lost, epochIn(other.header)?.lost) || (left.length > 0 && sameData(left, otherLeft))
      if (isSameLoss)
        broken('R3', machine, 'two requests that name the same lost nodes have each begun an epoch')
      if (sameData(signers, theirs)) broken('R2', machine, 'an arbiter has certified two plans on top of one')
    }
  }

  const checkMove = (machine: Machine, before: Headers, after: Headers): void => {
    const [was, is] = [before.at(-1), after.at(-1)]
    if (was === undefined || is === undefined || historyIn(was) === historyIn(is)) return
    if (healsOf(after, was).length > 0) {
      if (healsOf(before, is).length > 0) coverage.count('heals crossed')
      return coverage.count(was.clusterId === is.clusterId ? 'epoch given up' : 'cluster given up')
    }
    if (is.epoch < was.epoch)
      broken('R1', machine, `falls from epoch ${was.epoch} to ${is.epoch} without a heal`)
    if (!contains(after, was)) broken('R3', machine, 'moves to another beginning without a heal')
    if (after.slice(before.length).some((header) => epochIn(header)?.lost.includes(machine.id ?? '')))
      coverage.count('lost node returned')
  }

  const checkEvidence = (machine: Machine, { plan: { header, body } }: CertifiedPlan): void => {
    for (const { statement } of body.evidence) {
      if (!('epoch' in statement) || statement.epoch === header.epoch) continue
      if (statement.kind === 'ban') coverage.count('ban of an earlier epoch applied')
      else
        broken(
          'R7',
          machine,
          `a statement (${statement.kind}) of epoch ${statement.epoch} takes effect in ${header.epoch}`,
        )
    }
  }

  /** The operator keys that a node has seen removed, by node and generation. */
  const removed = new Map<string, Set<string>>()
  const checkKeys = (machine: Machine, { plan }: CertifiedPlan): void => {
    const held = planOn(machine)
    if (held === undefined || machine.disk.wasPutBack) return
    const id = `${machine.id} ${held.header.generation}`
    const operators = operatorsOf(plan)
    const before = removed.get(id) ?? new Set()
    if (operators.some((key) => before.has(key))) broken('R7', machine, 'trusts a removed operator key again')
    const gone =
      historyIn(held.header) === historyIn(plan.header)
        ? operatorsOf(held).filter((key) => !operators.includes(key))
        : []
    removed.set(`${machine.id} ${plan.header.generation}`, new Set([...before, ...gone]))
  }

  const checkSend = (machine: Machine, to: string, message: Message): void => {
    const own = planOn(machine)?.header
    if (message.kind === 'secret' && isKeptFrom(to, message.secret, world()))
      broken('R10', machine, 'sends the new token to the node that the same request bans')
    if (message.kind === 'plan-announce' && !histories.has(message.hash))
      broken('R2', machine, `announces generation ${message.generation}, which is on no disk`)
    if (
      message.kind === 'plan-chain' &&
      message.headers.some(({ header }) => !histories.has(hashOf(machine, header)))
    )
      broken('R2', machine, 'sends a plan that is on no disk')
    if (message.kind !== 'promise' && message.kind !== 'accept') return
    // A vote may be sent in the turn in which it completes the certificate of the next epoch.
    const history = histories.get(message.parentHash) ?? ''
    if (message.generation > 0 && history !== historyIn(own) && history !== historyBefore.get(machine.index))
      broken('R2', machine, 'votes in an epoch that it has left')
  }

  const noteDisk = (machine: Machine): void => {
    const headers = headersOn(machine)
    for (const link of (machine.disk.document?.chain ?? []) as CertifiedHeader[]) {
      const hash = hashOf(machine, link.header)
      if (histories.has(hash)) continue
      histories.set(hash, historyIn(link.header))
      const parent = headers[link.header.generation - 1]
      if (parent !== undefined) checkBeginning(machine, link, parent)
    }
  }
  const noteHistory = (machine: Machine): void =>
    void historyBefore.set(machine.index, historyIn(planOn(machine)?.header))

  return {
    persisting: (machine, writes) => {
      if (!writes.some(({ op }) => op === 'append')) return
      const after = headersOn(machine, writes)
      checkMove(machine, headersOn(machine), after)
      for (const header of after) checkRequest(machine, header, after[header.generation - 1])
      for (const write of writes)
        if (write.op === 'put' && write.key === 'plan')
          for (const check of [checkEvidence, checkKeys]) check(machine, write.value as CertifiedPlan)
    },
    persisted: (machine, writes) => {
      if (writes.some(({ op }) => op === 'append')) noteDisk(machine)
    },
    // A power cut may have completed a write.
    booting: (machine) => {
      noteDisk(machine)
      noteHistory(machine)
    },
    settled: noteHistory,
    effect: (machine, effect) => {
      if (effect.kind === 'send') checkSend(machine, effect.to, effect.message)
      if (effect.kind !== 'answer') return
      if (effect.answer.reason === 'NotGenuine') coverage.count('forged epoch refused')
    },
  }
}

function isKeptFrom(node: string, secret: string, { disasters, accessOperator }: World): boolean {
  return disasters.rescuer.signed.some((request) => {
    const parts = 'attached' in request ? request.attached.map(({ statement }) => statement) : []
    return (
      parts.some((part) => part.kind === 'ban' && part.subjects.includes(node)) &&
      parts.some((part) => part.kind === 'access' && accessOperator.secrets.get(part.secret) === secret)
    )
  })
}

function hashOf({ identity }: Machine, header: PlanHeader): string {
  return planHash(header, identity!.crypto)
}
