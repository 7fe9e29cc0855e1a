import type { EtcdMember } from '../../src/core/model/member.ts'
import type { Etcd, K3sSurroundings, Member } from './k3s-parts.ts'

/** Which members of etcd run, and who reaches enough of them. */
export class EtcdReach {
  readonly #around: K3sSurroundings

  constructor(around: K3sSurroundings) {
    this.#around = around
  }

  /** Whether k3s on this machine responds. etcd is a part of k3s and hangs with it. */
  answers(machine: number): boolean {
    return this.#around.powered(machine) && !this.#around.hangs(machine)
  }

  /** Whether this member runs. */
  runs(member: Member): boolean {
    return member.since !== undefined && this.answers(member.machine)
  }

  /** How many voters run that this machine reaches. */
  connected(etcd: Etcd, from: number): number {
    return etcd.members.filter(
      (member) =>
        !member.learner &&
        this.runs(member) &&
        (member.machine === from || this.#around.reaches(from, member.machine)),
    ).length
  }

  /** Whether this machine could read or change etcd now. */
  hasQuorum(etcd: Etcd, from: number): boolean {
    const voters = etcd.members.filter((member) => !member.learner).length
    return this.connected(etcd, from) >= quorum(voters)
  }

  /** Whether this machine reaches any voter that runs. */
  anyVoterReachable(etcd: Etcd, from: number): boolean {
    return etcd.members.some(
      (member) => !member.learner && this.runs(member) && this.#around.reaches(from, member.machine),
    )
  }
}

/** A majority of so many voters. */
export function quorum(voters: number): number {
  return Math.floor(voters / 2) + 1
}

/**
 * Whether k3s never learns that its member was removed: at each start etcd's own loop may read that error first (k3s,
 * executor/embed/etcd.go). This can go on for hours, as one start takes 15 minutes.
 */
export function losesItsError(memberId: string): boolean {
  return Number.parseInt(memberId.slice(-1), 16) % 2 === 1
}

/** The members as etcd lists them. */
export function listed(etcd: Etcd): readonly EtcdMember[] {
  return etcd.members
    .map(({ id, name, address, learner }) => ({ id, name, address, learner }))
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
}
