// What the agent needs to agree on the time and to repair k3s after a wrong one. The core itself uses none of it.
import type { NodeId } from './ids.ts'
import type { ClockReport } from './time-choice.ts'

/** The wall clock of this machine. */
export interface WallClock {
  /** When this software was built: it cannot be earlier now. */
  readonly builtAtMs: number
  nowMs(): number
  /** Whether NTP has synchronised it. */
  isSynchronised(): boolean
  /** Whether a hardware clock shows about the same time, so that it ran while the machine was off. */
  isBatteryBacked(): boolean
  /** Steps the clock. Throws if it cannot. */
  set(timeMs: number): Promise<void>
}

/** Reads the clocks of other nodes of the plan. */
export interface ClockExchange {
  serve(report: () => ClockReport): void
  /**
   * The peer's clock at the moment when this resolves. `unsupported`: it runs an older muster. Undefined: it is not
   * connected, or did not answer in time. Never rejects.
   */
  read(peer: NodeId): Promise<ClockReport | 'unsupported' | undefined>
}

/** The validity of one of k3s' certificates, in milliseconds since 1970. */
export interface CertificateDates {
  readonly path: string
  /** `serving`: the one of port 6443, which all servers share through a Secret. */
  readonly kind: 'authority' | 'leaf' | 'serving'
  readonly fromMs: number
  readonly untilMs: number
}

/** What the dates of k3s on this machine look like. */
export interface DateFindings {
  readonly certificates: readonly CertificateDates[]
  /** The clock has jumped so far since k3s started that the tokens of its pods may be invalid. */
  readonly hasJumped: boolean
}

/** Repairs what a wrong clock did to k3s on this machine. */
export interface DateRepair {
  inspect(): Promise<DateFindings>
  /** Replaces an invalid certificate in the servers' Secret. Returns whether it did. */
  renewServingSecret(): Promise<boolean>
}

export function isValidAt(
  { fromMs, untilMs }: Pick<CertificateDates, 'fromMs' | 'untilMs'>,
  timeMs: number,
): boolean {
  return fromMs <= timeMs && timeMs <= untilMs
}

/** The certificates that are invalid now and that k3s can replace: none if a CA is invalid too. */
export function replaceable(
  certificates: readonly CertificateDates[],
  nowMs: number,
): readonly CertificateDates[] {
  const invalid = certificates.filter((one) => !isValidAt(one, nowMs))
  return invalid.some(({ kind }) => kind === 'authority') ? [] : invalid
}

/**
 * After a larger step, pods restart. A token is not valid before it was issued, so a step back locks pods out for as
 * long. After a step forward the kubelet renews tokens, and only programs that never read theirs again suffer.
 */
const jumpMs = { back: 3_600_000, forward: 24 * 3_600_000 }

export function isJump(stepMs: number): boolean {
  return stepMs < -jumpMs.back || stepMs > jumpMs.forward
}
