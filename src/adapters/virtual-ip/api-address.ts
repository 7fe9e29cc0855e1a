import type { ApiAddress } from '../../core/ports.ts'
import { Keepalived, type KeepalivedComponents, type KeepalivedInit, uptime } from './keepalived.ts'
import { addressesBeside } from './neighbours.ts'
import { forApi } from './purposes.ts'

export interface ApiAddressComponents extends KeepalivedComponents {
  /** Whether the API of this machine answers, and has read from a majority of etcd. */
  readonly isApiReady: () => Promise<boolean>
}

/** The agent may be silent for this long: a restart takes a few seconds. */
const silenceSecondsMax = 10

/** For this long after its last good answer, the API may fail to answer: etcd may be electing a leader. */
const failureSecondsMax = 3

/**
 * A server may hold the address only during its lease, which `takePart` renews while the API answers and no other device
 * has the address. So the address also leaves a server whose agent died or hangs.
 */
export function createApiAddress(components: ApiAddressComponents, init: KeepalivedInit): ApiAddress {
  const { address } = init
  const keepalived = new Keepalived(components, init, forApi)
  /** Uptime of the machine at the last good answer of the API. */
  let readyAt = Number.NEGATIVE_INFINITY
  return {
    address,
    takePart: async (servers = []) => {
      const blocker = await keepalived.run()
      if (blocker !== undefined) return blocker
      const conflict = await keepalived.conflict(servers)
      if (conflict !== undefined) {
        await keepalived.leaseUntil(0)
        return conflict
      }
      const askedAt = await uptime()
      const isReady = await components.isApiReady()
      if (isReady) readyAt = askedAt
      await keepalived.leaseUntil(readyAt + (isReady ? silenceSecondsMax : failureSecondsMax))
      return keepalived.trouble
    },
    giveAway: () => keepalived.stop(),
    find: async () => {
      if (keepalived.isHere) return { kind: 'here' }
      if (!(await components.answersAt(address))) return { kind: 'nowhere' }
      return { kind: 'elsewhere', neighbours: await addressesBeside(components.exec, address) }
    },
  }
}
