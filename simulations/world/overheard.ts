import type { NetworkTold } from './endpoint.ts'
import type { Liars } from './liars.ts'
import type { Machine } from './machine.ts'
import type { Strangers } from './strangers.ts'
import type { Watcher } from './watcher.ts'

/** What the network tells of the site's machines. Nobody watches strangers, but what a machine sends them. */
export function overheard(
  machines: readonly Machine[],
  strangers: Strangers,
  liars: Liars,
  watch: Required<Watcher>,
): Omit<NetworkTold, 'hasChoice'> {
  return {
    sent: (serial, from, to, message, addressee) => {
      const [sender, receiver] = [machines[from], machines[to] ?? strangers.at(to)]
      if (sender !== undefined && receiver !== undefined)
        watch.sent(serial, sender, receiver, message, addressee)
    },
    delivered: (serial, from, to, message) => {
      liars.hear(to, message)
      const [sender, receiver] = [machines[from], machines[to]]
      if (receiver === undefined) strangers.hear(to, message)
      else if (sender !== undefined) watch.delivered(serial, sender, receiver, message)
    },
    dropped: (serial, from, to, why) => {
      if (machines[from] !== undefined && machines[to] !== undefined) watch.dropped(serial, from, to, why)
    },
    admitted: (index, peer) => {
      const machine = machines[index]
      if (machine !== undefined) watch.admitted(machine, peer)
    },
    refused: (index, peer, code) => {
      const machine = machines[index]
      if (machine !== undefined) watch.refused(machine, peer, code)
    },
  }
}
