import type { ApiAddressBlocker } from '../../core/ports.ts'

// Reasons why this server cannot hold the API address, for the condition `ApiAddress`.

export const notInstalled: ApiAddressBlocker = {
  reason: 'KeepalivedMissing',
  message: 'keepalived is not installed, so this server cannot hold the API address.',
  hint: 'Install it. On Debian: `apt install keepalived`.',
}

export const notRoot: ApiAddressBlocker = {
  reason: 'NotRoot',
  message:
    'keepalived needs real root privileges for its health check, so this server cannot hold the API address.',
  hint: 'Run the agent, or its lab, as root.',
}

export function noInterface(address: string, device: string | undefined): ApiAddressBlocker {
  return device === undefined
    ? {
        reason: 'NoInterface',
        message: `This server has no network interface in the subnet of the API address ${address}.`,
        hint: "Use an address in the servers' subnet, or set `muster.k3s.api_interface`.",
      }
    : {
        reason: 'NoInterface',
        message: `This server cannot hold ${address}: the network interface ${device} does not exist or has no address.`,
        hint: 'Check `muster.k3s.api_interface` against the output of `ip addr`.',
      }
}

export function taken(address: string): ApiAddressBlocker {
  return {
    reason: 'AddressTaken',
    message: `${address} is this server's own address, so it cannot fail over to another server.`,
    hint: 'Set `muster.k3s.api_address` to a free address, the same on all nodes.',
  }
}

export function inUse(address: string, device: string, mac: string): ApiAddressBlocker {
  return {
    reason: 'AddressInUse',
    message: `The API address ${address} is in use by a device outside this cluster (MAC address ${mac} on ${device}), so this server will not claim it.`,
    hint: 'Set `muster.k3s.api_address` on all nodes to a free address outside the DHCP range, or give that device another address.',
  }
}

export function vrrpIdInUse(address: string, vrrpId: number, senders: readonly string[]): ApiAddressBlocker {
  return {
    reason: 'VrrpIdInUse',
    message: `Another VRRP group (${senders.join(', ')}) uses id ${vrrpId}, which the servers use for ${address}. The servers ignore that group, but it may yield to them and drop its own address.`,
    hint: 'Set `muster.k3s.api_vrrp_id` to an id that is free on this network, the same on all nodes.',
  }
}
