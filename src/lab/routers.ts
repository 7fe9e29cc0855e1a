import { join } from 'node:path'
import { hostDevice } from './addresses.ts'
import { startInBackground } from './background.ts'
import { type Enclosure, enterBatch, runInside, startMachineNamespaces, type Wiring } from './namespaces.ts'
import {
  gatewayOf,
  hasOwnAddresses,
  internetAddress,
  locationIn,
  type Place,
  proxyOf,
  routerName,
} from './places.ts'
import { pidChain } from './processes.ts'
import { labProgram } from './programs.ts'
import { routerDevices, routerRules } from './router-rules.ts'
import type { LabPlace } from './state.ts'

// In a lab with places, the lab's own network namespace is the internet: a router, so that two places are a hop apart.
// It also holds each place's switch, as a bridge without an address.
//
//   eth0 ── portI ─[ lanN ]─ gateN ── lan (router N) wan ── wireN ─[ upN ]─ the internet
//
// `upN` is a bridge too, so that a delay can be put into the wire (uplinks.ts).

const { outside, inside } = routerDevices

/** A new namespace inherits these settings from the machine. */
const forwardScript = `cd /proc/sys/net/ipv4
echo 1 > ip_forward
for each in conf/all conf/default; do echo 0 > $each/rp_filter; echo 0 > $each/send_redirects; done`

/** Makes the lab's own namespace the internet. As on the real one, packets for private addresses vanish. */
export async function startInternet(internet: Enclosure): Promise<void> {
  await runInside(internet, ['sh', '-ec', forwardScript])
  await enterBatch(internet, `addr add ${internetAddress}/32 dev lo\nroute add blackhole default\n`)
}

/** Creates a place's switch and router, and connects it to the internet. `directory`: the lab's. */
export async function startPlace(internet: Enclosure, place: Place, directory: string): Promise<LabPlace> {
  const init = await startMachineNamespaces(internet)
  const router = { ...internet, init }
  const pidInLab = pidChain(init.pid).at(-2)
  await runInside(router, [
    'sh',
    '-ec',
    `mount -t proc proc /proc && hostname ${routerName(place)}\n${forwardScript}`,
  ])
  const joined = (bridge: string, port: string, device: string): string =>
    `link add ${bridge} type bridge mcast_snooping 0 forward_delay 0
link add ${port} type veth peer name ${device} netns ${pidInLab}
link set ${port} master ${bridge} up
link set ${bridge} up
`
  const { number } = place
  await enterBatch(
    internet,
    `${joined(`lan${number}`, `gate${number}`, inside)}${joined(`up${number}`, `wire${number}`, outside)}` +
      // Otherwise a bridge takes the lowest address among its ports, which change with a delay.
      `link set up${number} address 02:77:00:00:01:${number.toString(16).padStart(2, '0')}\n`,
  )
  await enterBatch(
    router,
    `link set lo up
link set ${inside} up
link set ${outside} up
addr add ${gatewayOf(place)}/${place.kind === 'public' ? 32 : 24} dev ${inside}
`,
  )
  const started = { ...place, init }
  await configureRouter(internet, started)
  if (place.kind === 'proxy-only') {
    const proxy = [...labProgram('connect-proxy'), proxyOf(place)]
    await (await startInBackground(router, proxy, join(directory, `proxy${number}.log`))).printed('listening')
  }
  return started
}

/** Gives a router the address and the rules of its place, and routes the public addresses of the place to it. */
export async function configureRouter(internet: Enclosure, place: LabPlace): Promise<void> {
  const router = { ...internet, init: place.init }
  const uplink = `up${place.number}`
  const own = hasOwnAddresses(place)
    ? place.residents.map(({ name }) => locationIn(place, name).publicAddress)
    : []
  const local = place.kind === 'public' ? own : []
  await runInside(router, ['nft', '-f', '-'], routerRules(place))
  await enterBatch(
    router,
    `addr replace ${place.address}/32 dev ${outside}
route replace default via ${internetAddress} dev ${outside} onlink
${local.map((address) => `route replace ${address} dev ${inside}\n`).join('')}`,
  )
  await enterBatch(
    internet,
    `route replace ${place.address} dev ${uplink}
${own.map((address) => `route replace ${address} via ${place.address} dev ${uplink} onlink\n`).join('')}`,
  )
}

/** Takes its public address from a router. */
export async function withdrawAddress(internet: Enclosure, place: LabPlace): Promise<void> {
  await enterBatch({ ...internet, init: place.init }, `addr del ${place.address}/32 dev ${outside}\n`)
  await enterBatch(internet, `route del ${place.address}\n`)
}

/** Makes a router forget every connection that it tracks. */
export async function flushMappings(internet: Enclosure, place: LabPlace): Promise<void> {
  await runInside({ ...internet, init: place.init }, ['conntrack', '--flush'])
}

/** How a machine is connected in its place. Places have no IPv6 but link-local addresses. */
export function wiringIn(place: Place, machine: string): Wiring {
  const { address } = locationIn(place, machine)
  return {
    bridge: `lan${place.number}`,
    setup: [
      `addr add ${address}/${place.kind === 'public' ? 32 : 24} dev ${hostDevice}`,
      `route add default via ${gatewayOf(place)} dev ${hostDevice} onlink`,
    ],
  }
}
