import type { MemberRecord } from '../model/member.ts'
import { isWitness } from '../model/member.ts'
import type { Candidate } from './fitness.ts'
import { serverBlocker } from './fitness.ts'

// A witness is a server that runs etcd and no API. Its facts allow only the role of a worker, so it is never an initial
// server. Plans do not tell it from other servers: its record does.
//
// A control plane has at most one. Then every quorum of two or more members includes a server with an API.

/** Whether this node is a witness that can join etcd. */
export function canWitness(record: Pick<MemberRecord, 'facts' | 'specKeys'>): boolean {
  return isWitness(record) && serverBlocker({ ...record.facts, roles: ['control-plane'] }) === undefined
}

/** The spares that can all join these servers: every full one, and the first witness unless the servers have one. */
export function sparesBeside<T extends Pick<Candidate, 'isWitness'>>(
  servers: readonly Pick<Candidate, 'isWitness'>[],
  spares: readonly T[],
): readonly T[] {
  const hasWitness = servers.some((server) => server.isWitness === true)
  const witness = hasWitness ? undefined : spares.find((spare) => spare.isWitness === true)
  return spares.filter((spare) => spare.isWitness !== true || spare === witness)
}

/** The candidates that would run an API; all of them if none would. */
export function preferFull(candidates: readonly Candidate[]): readonly Candidate[] {
  const full = candidates.filter((one) => one.isWitness !== true)
  return full.length > 0 ? full : candidates
}
