import { networkInterfaces } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { sameIp } from '../../core/overlay/ip-bytes.ts'
import type { RunProgram } from '../../core/ports.ts'
import { deviceFor, placeOf } from './device.ts'
import { readNeighbours } from './neighbours.ts'

/** Delays between checks for a reply. The kernel sends three requests, one second apart. */
const pausesMs: readonly number[] = [100, 1_100, 1_100]

/** What `findOtherDevice` needs. */
export interface ConflictComponents {
  readonly exec: RunProgram
  /** Whether an API of this cluster answers at this address. */
  readonly answersAt: (address: string) => Promise<boolean>
}

/** An address on a network interface, and the addresses of the cluster's other servers. */
export interface AddressClaim {
  readonly address: string
  readonly device: string
  readonly servers: readonly string[]
}

/**
 * Duplicate address detection, by the kernel's own ARP or neighbour discovery. Resolves with the MAC address of a device
 * that answers for the address and is no server of this cluster; undefined if there is none. A server is recognised by
 * its MAC address or, failing that, by its certificate.
 */
export async function findOtherDevice(
  components: ConflictComponents,
  { address, device, servers }: AddressClaim,
): Promise<string | undefined> {
  const { exec, answersAt } = components
  const macsOf = async (addresses: readonly string[]): Promise<readonly string[]> =>
    (await readNeighbours(exec)).flatMap(({ dst = '', dev, lladdr }) =>
      dev === device && lladdr !== undefined && addresses.some((one) => sameIp(one, dst)) ? [lladdr] : [],
    )
  const solicit = async (one: string): Promise<void> => {
    const { exitCode } = await exec(['ip', 'neigh', 'replace', one, 'dev', device, 'use'])
    // An older iproute2 does not know `use`. A connection makes the kernel ask too.
    if (exitCode !== 0) void answersAt(one).catch(() => false)
  }
  const answered = async (addresses: readonly string[], mac?: string): Promise<string | undefined> => {
    for (const pauseMs of pausesMs) {
      await sleep(pauseMs)
      const found = (await macsOf(addresses)).find((one) => mac === undefined || one === mac)
      if (found !== undefined) return found
    }
    return undefined
  }

  // The cache may name a device that is gone.
  await exec(['ip', 'neigh', 'del', address, 'dev', device])
  await solicit(address)
  const mac = await answered([address])
  if (mac === undefined || (await macsOf(servers)).includes(mac)) return undefined
  const links = networkInterfaces()
  // Another interface of this machine on the same link answers for its addresses too.
  if (Object.values(links).some((entries = []) => entries.some((entry) => entry.mac === mac)))
    return undefined
  if (placeOf(address, links) === undefined && (await answersAt(address))) return undefined
  // `api_from` may keep servers from each other's API there.
  const onLink = servers.filter((one) => deviceFor(one, links) === device)
  for (const one of onLink) await solicit(one)
  return onLink.length > 0 && (await answered(onLink, mac)) !== undefined ? undefined : mac
}
