/** One LAN for all hosts: with a default route (that leads nowhere), with addresses only, with IPv6 only, or without DHCP. */
export type LanMode = 'default-route' | 'no-route' | 'ipv6-only' | 'link-local'

/** Networks in which each host has a place of its own, behind a router of this kind (places.ts). */
export const placesModes = ['nat', 'symmetric-nat', 'cloud', 'no-udp'] as const
export type PlacesMode = (typeof placesModes)[number]

export type NetworkMode = LanMode | PlacesMode

export function isPlacesMode(mode: NetworkMode): mode is PlacesMode {
  return placesModes.some((each) => each === mode)
}

/** Name of each host's interface to the switch. */
export const hostDevice = 'eth0'

/** Maximum number of hosts in a new lab. Their numbers stay below the gateway's last octet. */
export const labHostsMax = 200

/** The switch's own addresses, to which the default route of `default-route` points. The switch routes nothing. */
export const gateway: { readonly address4: string; readonly address6: string } = {
  address4: '10.77.0.254',
  address6: 'fd77::fe',
}

/** Host n's IPv4 address on the lab's link. */
export function address4Of(index: number): string {
  return `10.77.0.${index}`
}

/** Host n's IPv6 address on the lab's link. */
export function address6Of(index: number): string {
  return `fd77::${index.toString(16)}`
}

/** Host n's MAC address, locally administered. Network faults identify hosts by it. */
export function macOf(index: number): string {
  return `02:77:00:00:00:${index.toString(16).padStart(2, '0')}`
}

/** A free address of the lab's link, for `muster.address`. */
export const siteAddress = '10.77.0.251'
