import { join } from 'node:path'
import type { NetworkHooks } from '../adapters/libp2p/network.ts'
import type { Logger } from '../adapters/log.ts'
import type { PortMapperInit } from '../adapters/port-mapping/port-mapper.ts'
import type { AgentConfig } from '../config/index.ts'
import type { NodeId } from '../core/model/ids.ts'
import type { PublicDhtState } from '../core/model/peer.ts'

export interface OutreachInit {
  readonly root: string
  readonly config: Pick<AgentConfig, 'listen' | 'discovery' | 'stateDirectory'>
  readonly network: NetworkHooks
  readonly overlay: { setMapped(endpoint: { host: string; port: number } | undefined): void }
  readonly overlayPort: number
  readonly relayKey: Uint8Array
  readonly identitySeed: Uint8Array
  readonly self: NodeId
  readonly logger: Logger
}

/** What a node does beyond its LAN only if its configuration asks for it: port mapping, and the public DHT. */
export interface Outreach {
  /** Undefined: it is not used. */
  readonly publicDht: () => PublicDhtState | undefined
  stop(): Promise<void>
}

/** Loads what the configuration asks for, and starts it once the network listens. */
export async function createOutreach(init: OutreachInit): Promise<Outreach> {
  const { config, network, overlayPort, logger } = init
  const { publicDht } = config.discovery
  const mapping = config.listen.portMapping ? await import('../adapters/port-mapping/index.ts') : undefined
  const searching = publicDht && (await import('../adapters/libp2p/public-dht.ts'))
  const running: { stop(): Promise<void> }[] = []
  let dht: { readonly state: PublicDhtState } | undefined
  network.whenListening((linkPort) => {
    if (mapping !== undefined)
      running.push(
        new mapping.PortMapper({ linkPort, overlayPort, onChange: (state) => applyMapping(init, state) }),
      )
    if (searching === undefined || publicDht === undefined) return
    const started = new searching.PublicDht({
      relayKeys: [init.relayKey],
      bootstrap: publicDht.bootstrap,
      directory: join(init.root, config.stateDirectory),
      secret: init.identitySeed,
      owner: init.self,
      addresses: () => {
        const { proved, configured, mapped, observed } = network.reach()
        // Once a machine in another place has seen this one, it also tries to dial back.
        return {
          known: [...proved, ...configured, ...mapped],
          guessedPort: observed.length === 0 ? linkPort : undefined,
        }
      },
      search: {
        isAnybodyMissing: () => network.isAnybodyMissing(),
        onHint: (hint) => {
          const relay = searching.relayIn(hint)
          if (relay === undefined) network.addFoundPeer(`${hint.endpoint}/p2p/${hint.owner}`)
          else network.addRelay(relay)
        },
      },
      logger,
    })
    running.push(started)
    dht = started
  })
  return {
    publicDht: () => dht?.state,
    stop: async () => void (await Promise.all(running.map((each) => each.stop()))),
  }
}

function applyMapping(
  { network, overlay, logger }: OutreachInit,
  state: Parameters<PortMapperInit['onChange']>[0],
): void {
  if ('failure' in state) {
    network.setMappedAddresses([])
    overlay.setMapped(undefined)
    return logger.warn({ reason: 'PortMapping' }, `no port is mapped: ${state.failure}`)
  }
  const { protocol, address, linkPort, overlayPort } = state
  network.setMappedAddresses(linkPort === undefined ? [] : [`/ip4/${address}/tcp/${linkPort}`])
  overlay.setMapped(overlayPort === undefined ? undefined : { host: address, port: overlayPort })
  const ports = `TCP port ${linkPort ?? 'none'} for peers, UDP port ${overlayPort ?? 'none'} for the overlay`
  logger.info({ reason: 'PortMapping' }, `the router forwards from ${address} by ${protocol}: ${ports}`)
}
