import { certificateViolation } from './certificates.ts'
import { headersOn, healsOf, historyIn, minorityLeft } from './histories.ts'
import type { CertifiedHeader, CertifiedPlan, PlanHeader } from '../../src/core/model/plan.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import type { Machine } from '../world/machine.ts'
import type { World } from '../world/world.ts'
import type { Watcher } from '../world/watcher.ts'
import type { Violations } from './violations.ts'

/** Whether a sorted list has an entry that another sorted list lacks. */
function lost(before: readonly string[], after: readonly string[]): boolean {
  let at = 0
  for (const id of before) {
    while (at < after.length && (after[at] as string) < id) at++
    if (after[at] !== id) return true
  }
  return false
}

/** Whether this header is the last one of the chain, with the links that are being written. */
function isOnDisk(header: PlanHeader, chain: readonly unknown[], links: readonly CertifiedHeader[]): boolean {
  const last = (links.at(-1) ?? chain.at(-1)) as CertifiedHeader | undefined
  return last?.header.generation === header.generation && last.header.bodyHash === header.bodyHash
}

interface Found {
  /** The first two plans of one generation with the same parent, if there are any. */
  split:
    | {
        readonly at: number
        readonly node: number
        readonly generation: number
        /** Who decided that generation; empty: the founding. */
        readonly voters: readonly string[]
      }
    | undefined
  /** When the first charter and the first `active` plan were held. */
  charterAt: number | undefined
  activeAt: number | undefined
}

/** The chains of plans of a run. */
export interface Lineages {
  readonly watcher: Watcher
  /** Charters that any machine ever held, and those that became active. */
  readonly charters: ReadonlySet<string>
  readonly active: ReadonlySet<string>
  /** Filled in during the run. */
  readonly found: Readonly<Found>
}

/**
 * S1, S2, S11: checks every certified plan that is written into a chain. It counts once it is on the disk: before that
 * its node has said nothing of it, and a voter that loses its own vote with it may vote differently. Which forks are
 * violations is known only at the end: it depends on how many identities and forgotten votes there were.
 */
export function lineageChecker(world: () => World, violations: Violations): Lineages {
  const hashes = new Map<string, string>()
  const charters = new Set<string>()
  const active = new Set<string>()
  const charterOf = new Map<string, string>()
  const votersOf = new Map<string, readonly string[]>()
  /** What a machine is writing: after a power loss it may be on the disk nevertheless. */
  const unwritten = new Map<Machine, readonly CertifiedHeader[]>()
  const found: Found = { split: undefined, charterAt: undefined, activeAt: undefined }

  const checkAppend = (machine: Machine, link: CertifiedHeader, last: PlanHeader | undefined): void => {
    const { header } = link
    const now = world().timeline.now
    const crypto = machine.identity?.crypto
    if (crypto === undefined) return
    const parent = last === undefined ? '' : planHash(last, crypto)
    if (header.parentHash !== parent || header.generation !== (last?.generation ?? -1) + 1) {
      violations.add(
        'S11',
        now,
        machine.index,
        `moves to generation ${header.generation}, which does not descend`,
      )
    }
    const violation = certificateViolation(link, last)
    if (violation !== undefined)
      violations.add('S1', now, machine.index, `generation ${header.generation}: ${violation}`)
  }

  const hold = (machine: Machine, { header }: CertifiedHeader): void => {
    const { now } = world().timeline
    const crypto = machine.identity?.crypto
    if (crypto === undefined) return
    const hash = planHash(header, crypto)
    const charter = header.generation === 0 ? hash : (charterOf.get(header.parentHash) ?? '')
    charterOf.set(hash, charter)
    votersOf.set(hash, header.voters)
    if (header.generation === 0) charters.add(hash)
    found.charterAt ??= now
    if (header.phase === 'active') {
      active.add(charter)
      found.activeAt ??= now
    }
    // An arbiter's plan competes with no decision of the voters. R2 and R3 limit such plans.
    const isArbitrated = minorityLeft(header, votersOf.get(header.parentHash) ?? []) !== undefined
    const key = `${header.generation === 0 || isArbitrated ? hash : header.parentHash} ${header.generation}`
    const before = hashes.get(key)
    hashes.set(key, hash)
    if (before !== undefined && before !== hash) {
      const voters = votersOf.get(header.parentHash) ?? []
      found.split ??= { at: now, node: machine.index, generation: header.generation, voters }
    }
  }

  const holdWritten = (machine: Machine): void => {
    for (const link of unwritten.get(machine) ?? []) hold(machine, link)
    unwritten.delete(machine)
  }

  const watcher: Watcher = {
    persisted: holdWritten,
    stopping: (machine) => {
      const [was, is] = [unwritten.get(machine), machine.disk.document?.chain].map(
        (links) => (links?.at(-1) as CertifiedHeader | undefined)?.header,
      )
      if (was?.parentHash === is?.parentHash && was?.bodyHash === is?.bodyHash) holdWritten(machine)
      else unwritten.delete(machine)
    },
    persisting: (machine, writes) => {
      const { document } = machine.disk
      const links = writes.flatMap((write) => (write.op === 'append' ? [write.value as CertifiedHeader] : []))
      if (links.length > 0) unwritten.set(machine, links)
      let headers = links.length === 0 ? [] : headersOn(machine)
      for (const write of writes) {
        if (write.op === 'append') {
          const link = write.value as CertifiedHeader
          const { generation } = link.header
          // Only a heal takes a node off its chain, and only into another history.
          const isHealed = (): boolean => {
            const moved = headersOn(machine, writes)
            return (
              healsOf(moved, headers.at(-1)).length > 0 &&
              historyIn(moved.at(-1)) !== historyIn(headers.at(-1))
            )
          }
          if (generation < headers.length && isHealed()) headers = headers.slice(0, generation)
          checkAppend(machine, link, headers.at(-1))
          headers = [...headers, link.header]
        } else if (write.key === 'plan') {
          const { header } = (write.value as CertifiedPlan).plan
          if (!isOnDisk(header, document?.chain ?? [], links)) {
            const text = `holds generation ${header.generation}, and its header is not on the disk`
            violations.add('S11', world().timeline.now, machine.index, text)
          }
        } else if (write.key === 'seen') {
          const before = (document?.values.seen as { ids: string[] } | undefined)?.ids ?? []
          if (lost(before, (write.value as { ids: string[] }).ids)) {
            violations.add(
              'S11',
              world().timeline.now,
              machine.index,
              'an identity that was seen is forgotten',
            )
          }
        }
      }
    },
  }
  return {
    watcher,
    charters,
    active,
    found,
  }
}
