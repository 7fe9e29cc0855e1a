import { readFileSync } from 'node:fs'
import { BlockList } from 'node:net'
import { networkInterfaces } from 'node:os'
import { MusterError } from '../../errors/index.ts'

/** The one link that a boot server serves. */
export interface Lan {
  readonly name: string
  readonly address: string
  /** Whether an IPv4 address belongs to another host on it. */
  has(address: string): boolean
  /** From the kernel's neighbour table. Undefined if it has no entry, and on systems other than Linux. */
  macOf(address: string): string | undefined
}

/** Links of containers, virtual machines and tunnels are served only if they are named. */
const virtualLink = /^(muster|cni|flannel|veth|kube-|cilium|cali|docker|br-|virbr|u?tun|tailscale|wg)/

/** @param wanted the name of an interface; empty: the only one. Throws ERR_NETBOOT. */
export function openLan(
  wanted: string,
  interfaces: ReturnType<typeof networkInterfaces> = networkInterfaces(),
): Lan {
  const links = Object.entries(interfaces).flatMap(([name, all = []]) => {
    const own = all.filter(
      ({ family, internal, address }) => family === 'IPv4' && !internal && !address.startsWith('169.254.'),
    )
    return own[0] === undefined ? [] : [{ name, ...own[0], own: own.map(({ address }) => address) }]
  })
  const usual = links.filter(({ name }) => !virtualLink.test(name))
  const [link, other] = wanted === '' ? usual : links.filter(({ name }) => name === wanted)
  if (link === undefined || other !== undefined) {
    const choices = usual.map(({ name, address }) => `${name} (${address})`).join(', ')
    throw new MusterError('ERR_NETBOOT', {
      detail: other
        ? 'this machine is on several networks'
        : `there is no interface ${wanted && `${wanted} `}with an IPv4 address`,
      remedy:
        choices === ''
          ? 'Connect it to the network of the new machines.'
          : `Choose one with --interface: ${choices}.`,
    })
  }
  const subnet = new BlockList()
  subnet.addSubnet(link.address, Number(link.cidr?.split('/')[1] ?? 32))
  return {
    name: link.name,
    address: link.address,
    has: (address) => subnet.check(address) && !link.own.includes(address),
    macOf: (address) => neighbours().find((row) => row[0] === address && row[2] !== '0x0')?.[3],
  }
}

/** Rows of address, type, flags and MAC address. */
function neighbours(): readonly (readonly string[])[] {
  if (process.platform !== 'linux') return []
  return readFileSync('/proc/net/arp', 'latin1')
    .split('\n')
    .map((line) => line.split(/\s+/))
}
