import type { NamePublisher } from '../../core/model/service-ports.ts'
import type { Claimant } from './claim.ts'
import type { Lan } from './lans.ts'
import { Responder } from './responder.ts'

/** Keeps one responder on each network, as they come and go. */
export function createNamePublisher(
  identity: Pick<Claimant, 'site' | 'node'>,
  readLans: () => readonly Lan[],
): NamePublisher {
  const responders = new Map<string, Responder>()
  let isStopped = false
  return {
    offer: async (offer) => {
      const lans = new Map(readLans().map((lan) => [`${lan.device} ${lan.cidr}`, lan]))
      for (const [key, responder] of responders) {
        if (!lans.has(key)) responder.close()
        if (responder.isClosed) responders.delete(key)
      }
      for (const [key, lan] of lans) {
        if (isStopped || responders.has(key)) continue
        const responder = new Responder(lan, identity)
        responders.set(key, responder)
        await responder.open()
      }
      return [...lans.keys()].flatMap((key) => responders.get(key)?.offer(offer) ?? [])
    },
    stop: () => {
      isStopped = true
      for (const responder of responders.values()) responder.close()
    },
  }
}
