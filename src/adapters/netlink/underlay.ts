import { isContainerLink } from '../../core/overlay/container-links.ts'
import { overlayMtu } from '../../core/overlay/mtu.ts'
import type { RunProgram } from '../../core/ports.ts'
import { failure, type IpLink } from './links.ts'

/**
 * The MTU, in bytes, that the overlay device should have now; undefined if no link leads to other machines. Only links
 * on the route to a peer count, so an unrelated tunnel with a small MTU is ignored. Once flannel runs, the device keeps
 * its MTU: flannel read it at startup, and a smaller one would fragment every full packet. Throws ERR_OVERLAY_DEVICE.
 *
 * @param hosts where the peers are; link-local ones with their zone
 */
export async function mtuOverLinks(
  run: RunProgram,
  device: string,
  hosts: readonly string[],
): Promise<number | undefined> {
  const result = await run(['ip', '-json', 'link', 'show', 'up'])
  if (result.exitCode !== 0) throw failure(device, result)
  const links = JSON.parse(result.stdout.trim() || '[]') as readonly IpLink[]
  const current = links.find(({ ifname }) => ifname === device)?.mtu
  // With its backend `host-gw`, flannel has no device of its own, but the bridge of the pods.
  const hasPods = links.some(({ ifname = '' }) => ifname.startsWith('flannel') || ifname === 'cni0')
  if (current !== undefined && hasPods) return current
  const outward = links.filter(
    ({ ifname = device, flags = [], mtu }) =>
      !flags.includes('LOOPBACK') && ifname !== device && !isContainerLink(ifname) && mtu !== undefined,
  )
  // Routes matter only if the links differ, and asking for them starts a program.
  const isUniform = outward.every(({ mtu }) => mtu === outward[0]?.mtu)
  const routed = await linksTo(run, isUniform ? [] : hosts)
  const used = outward.filter(({ ifname = '' }) => routed.has(ifname))
  // Before there are peers, they will most likely be on a network of several machines.
  const shared = outward.filter(({ flags = [] }) => !flags.includes('POINTOPOINT'))
  const counted = [used, shared, outward].find(({ length }) => length > 0)
  return counted === undefined ? undefined : overlayMtu(Math.min(...counted.map(({ mtu = 0 }) => mtu)))
}

/** The links that the routing table chooses for these hosts. */
async function linksTo(run: RunProgram, hosts: readonly string[]): Promise<ReadonlySet<string>> {
  const zones = hosts.flatMap((host) => host.split('%').slice(1))
  const asked = hosts.filter((host) => !host.includes('%'))
  if (asked.length === 0) return new Set(zones)
  const input = asked.map((host) => `route get ${host}\n`).join('')
  // A host without a route is an error, and the others are answered all the same.
  const { stdout } = await run(['ip', '-json', '-force', '-batch', '-'], { input })
  const devices = [...stdout.matchAll(/"dev":"([^"]+)"/g)].map(([, name = '']) => name)
  return new Set([...zones, ...devices])
}
