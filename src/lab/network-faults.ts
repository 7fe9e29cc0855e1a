import { usage } from '../errors/index.ts'
import { hostDevice, macOf } from './addresses.ts'

/**
 * Loss of frames from one host to another. It has one direction: a cut between two hosts is two faults. The receiving
 * host drops the frames below IP, so unicast, multicast, IPv4, IPv6 and ARP are lost alike.
 */
export interface Fault {
  /** Index of the sending host. */
  readonly from: number
  /** Index of the host that does not receive the frames. */
  readonly to: number
  /** Percentage of frames that are lost, 1 to 100. */
  readonly lossPercent: number
}

/** Two groups of hosts between which frames are lost, by host name. */
export interface Partition {
  readonly left: readonly string[]
  readonly right: readonly string[]
  readonly direction: 'both' | 'left-to-right'
}

/**
 * Reads `A,B / C,D` (nothing passes between the sides) or `A,B > C` (nothing passes from the left to the right).
 * Throws ERR_USAGE for anything else.
 */
export function parsePartition(words: readonly string[]): Partition {
  const text = words.join(' ')
  const match = /^([^/>]+)([/>])([^/>]+)$/.exec(text)
  const left = namesIn(match?.[1] ?? '')
  const right = namesIn(match?.[3] ?? '')
  if (left.length === 0 || right.length === 0) {
    throw usage(
      `'${text}' is not a partition: use 'h1,h2 / h3,h4' for both directions or 'h1,h2 > h3' for one`,
    )
  }
  const both = left.find((name) => right.includes(name))
  if (both !== undefined) {
    throw usage(`${both} is on both sides of the partition`)
  }
  return { left, right, direction: match?.[2] === '>' ? 'left-to-right' : 'both' }
}

/** One fault for each pair of hosts across a partition. Hosts are given by index. */
export function faultsBetween(
  left: readonly number[],
  right: readonly number[],
  direction: Partition['direction'],
  lossPercent = 100,
): Fault[] {
  const oneWay = left.flatMap((from) => right.map((to) => ({ from, to, lossPercent })))
  return direction === 'left-to-right'
    ? oneWay
    : [...oneWay, ...oneWay.map((fault) => ({ from: fault.to, to: fault.from, lossPercent }))]
}

/** Adds faults to existing ones. A new fault between two hosts replaces the old one. Sorted. */
export function mergeFaults(current: readonly Fault[], added: readonly Fault[]): Fault[] {
  const byPair = new Map([...current, ...added].map((fault) => [`${fault.from}>${fault.to}`, fault]))
  return [...byPair.values()].toSorted((a, b) => a.to - b.to || a.from - b.from)
}

/**
 * nftables script that makes a host drop the frames of these faults. It replaces the previous rules atomically.
 * `remoteAddressOf`: the public address of a sender in another place, which its neighbours behind the same NAT share.
 */
export function faultRules(
  faults: readonly Fault[],
  host: number,
  remoteAddressOf: (sender: number) => string | undefined = () => undefined,
): string {
  const rules = faults
    .filter((fault) => fault.to === host)
    .map((fault) => {
      const share = fault.lossPercent >= 100 ? '' : `numgen random mod 100 < ${fault.lossPercent} `
      const remote = remoteAddressOf(fault.from)
      const sender = remote === undefined ? `ether saddr ${macOf(fault.from)}` : `ip saddr ${remote}`
      return `    ${sender} ${share}drop\n`
    })
  const clear = 'table netdev muster_lab\ndelete table netdev muster_lab\n'
  if (rules.length === 0) return clear
  return `${clear}table netdev muster_lab {
  chain arriving {
    type filter hook ingress device "${hostDevice}" priority 0; policy accept;
${rules.join('')}  }
}
`
}

function namesIn(text: string): string[] {
  return text
    .split(/[\s,]+/)
    .filter(Boolean)
    .toSorted()
}
