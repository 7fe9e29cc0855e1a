import type { NodeId } from '../../src/core/model/ids.ts'
import type { CertifiedHeader, CertifiedPlan, ClusterPlan, PlanHeader } from '../../src/core/model/plan.ts'
import type { EpochStatement, HealStatement } from '../../src/core/model/statement.ts'
import type { Write } from '../../src/core/ports.ts'
import type { Machine } from '../world/machine.ts'
import type { Watcher } from '../world/watcher.ts'

// What a disk says about epochs. Written from docs/internals/protocol.md, without the core's functions.

export type Headers = readonly PlanHeader[]

export function planOn({ disk }: Machine): ClusterPlan | undefined {
  return (disk.document?.values.plan as CertifiedPlan | undefined)?.plan
}

/** The chain on a disk, with the links among these writes. In its log, a link replaces those from its generation on. */
export function headersOn({ disk }: Machine, writes: readonly Write[] = []): Headers {
  const appended = writes.flatMap((write) => (write.op === 'append' ? [write.value] : []))
  const headers: PlanHeader[] = []
  for (const { header } of [...(disk.document?.chain ?? []), ...appended] as CertifiedHeader[]) {
    headers.length = Math.min(headers.length, header.generation)
    headers.push(header)
  }
  return headers
}

/** Empty without a plan. */
export function historyIn(header: PlanHeader | undefined): string {
  return `${header?.clusterId ?? ''}${header?.origin ?? ''}`
}

export function epochIn(header: PlanHeader | undefined): EpochStatement | undefined {
  return header?.request?.statement.kind === 'epoch' ? header.request.statement : undefined
}

/** The request of a plan that replaces etcd. */
export function restoreIn(header: PlanHeader | undefined): EpochStatement | undefined {
  const request = epochIn(header)
  return request?.source.kind === 'running' ? undefined : request
}

/** The requests of a chain that drop the history of this plan. */
export function healsOf(headers: Headers, dropped: PlanHeader | undefined): readonly HealStatement[] {
  return headers.flatMap(({ request }) =>
    request?.statement.kind === 'heal' && request.statement.drop === historyIn(dropped)
      ? [request.statement]
      : [],
  )
}

/** The voters that a plan's request leaves, if they are no majority; undefined if the voters decide that plan. */
export function minorityLeft(header: PlanHeader, voters: readonly NodeId[]): readonly NodeId[] | undefined {
  const lost = epochIn(header)?.lost ?? []
  const left = voters.filter((id) => !lost.includes(id))
  return lost.length > 0 && 2 * left.length <= voters.length ? left : undefined
}

export function isSameHeader(a: PlanHeader | undefined, b: PlanHeader | undefined): boolean {
  return (
    a?.parentHash === b?.parentHash &&
    a?.bodyHash === b?.bodyHash &&
    historyIn(a) === historyIn(b) &&
    a?.voters.join() === b?.voters.join() &&
    a?.request?.statement.kind === b?.request?.statement.kind
  )
}

/** Whether a chain has this plan. */
export function contains(headers: Headers, header: PlanHeader | undefined): boolean {
  return header === undefined || isSameHeader(headers[header.generation], header)
}

/** The plan that gave the newest grant of a chain. */
export function grantIn(headers: Headers): PlanHeader | undefined {
  return headers[headers.at(-1)?.grant?.number ?? -1]
}

/** Which plan's grant each etcd was made under. The CA does not tell, because a restore keeps it. */
export class Grants {
  readonly #byEtcd = new Map<string, PlanHeader | undefined>()
  readonly #byMachine = new Map<number, PlanHeader | undefined>()

  readonly watcher: Watcher = {
    stepping: (machine, step) => {
      if (step.kind === 'restore') this.#byMachine.set(machine.index, headersOn(machine)[step.grant])
      if (step.kind === 'start' && step.role === 'server-init')
        this.#byMachine.set(machine.index, grantIn(headersOn(machine)))
    },
    k3s: ({ what, machine, etcd }) => {
      if (etcd !== undefined && (what === 'restored' || what === 'cluster made'))
        this.#byEtcd.set(etcd.key, this.#byMachine.get(machine))
    },
  }

  of(etcdKey: string | undefined): PlanHeader | undefined {
    return this.#byEtcd.get(etcdKey ?? '')
  }

  /** Whether a restore or a heal lies between this etcd and the newest plan of a chain. */
  isReplaced(etcdKey: string | undefined, headers: Headers): boolean {
    const [made, newest] = [this.of(etcdKey), grantIn(headers)]
    return made !== undefined && historyIn(made) !== historyIn(newest)
  }
}
