import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Background } from '../../../src/lab/background.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { routerName } from '../../../src/lab/places.ts'
import { routerDevices } from '../../../src/lab/router-rules.ts'

/** What a router offers. Many describe themselves as version 1 of UPnP's gateway device, which has fewer actions. */
export type Offer = 'nat-pmp' | 'upnp-1' | 'upnp-2'

const chains = `table inet miniupnpd
delete table inet miniupnpd
table inet miniupnpd {
  chain forwarding {}
  chain arriving {}
  chain leaving {}
  chain prerouting { type nat hook prerouting priority dstnat - 1; jump arriving; }
  chain postrouting { type nat hook postrouting priority srcnat - 1; jump leaving; }
}`

/**
 * Starts a STUN server on a public machine, and returns its address. miniupnpd maps nothing if it finds a documentation
 * address on its interface, but it believes a STUN server.
 */
export async function startStun(lab: Lab, machine: string): Promise<string> {
  const script = fileURLToPath(new URL('../fixtures/stun-server.ts', import.meta.url))
  await (await lab.spawn(machine, [process.execPath, script])).printed('serving')
  return lab.locate(machine).publicAddress
}

/** Starts miniupnpd on the router of a place, without any mapping. */
export async function startMiniupnpd(
  lab: Lab,
  place: string,
  offer: Offer,
  stun: string,
): Promise<Background> {
  const router = routerName({ name: place })
  const path = join(lab.state.directory, `miniupnpd-${place}`)
  const yesIf = (isSo: boolean): string => (isSo ? 'yes' : 'no')
  writeFileSync(
    `${path}.conf`,
    `ext_ifname=${routerDevices.outside}
listening_ip=${routerDevices.inside}
ext_perform_stun=yes
ext_stun_host=${stun}
enable_natpmp=${yesIf(offer === 'nat-pmp')}
enable_upnp=${yesIf(offer !== 'nat-pmp')}
force_igd_desc_v1=${yesIf(offer === 'upnp-1')}
secure_mode=yes
uuid=00000000-0000-4000-8000-000000000001
upnp_table_name=miniupnpd
upnp_nat_table_name=miniupnpd
upnp_forward_chain=forwarding
upnp_nat_chain=arriving
upnp_nat_postrouting_chain=leaving
`,
  )
  await lab.exec(router, ['nft', '-f', '-'], chains)
  const daemon = await lab.spawn(router, ['miniupnpd', '-d', '-f', `${path}.conf`, '-P', `${path}.pid`])
  await daemon.printed(offer === 'nat-pmp' ? 'Listening for NAT-PMP' : 'HTTP listening')
  return daemon
}

/** The mappings in a router's kernel, sorted, as `tcp 4710 > 192.168.1.2:4710`. */
export async function mappingsOf(lab: Lab, place: string): Promise<string[]> {
  const listed = await lab.exec(routerName({ name: place }), ['nft', 'list chain inet miniupnpd arriving'])
  const rules = listed.stdout.matchAll(/(0x6|0x11) th dport (\d+) dnat ip to (\S+)/g)
  return [...rules]
    .map(([, number, port, to]) => `${number === '0x6' ? 'tcp' : 'udp'} ${port} > ${to}`)
    .toSorted()
}
