import type { ApiAddressBlocker } from '../../core/ports.ts'

// What is wrong with the address of the API on this server, for the condition `ApiAddress`.

export const notInstalled: ApiAddressBlocker = {
  reason: 'KeepalivedMissing',
  message: 'keepalived is not installed on this server, so it cannot hold the address of the API.',
  hint: 'On Debian: apt install keepalived.',
}

export const notRoot: ApiAddressBlocker = {
  reason: 'NotRoot',
  message:
    'keepalived can watch the API only as root of the machine, so this server cannot hold its address.',
  hint: 'Run the agent, or the lab that it belongs to, as root.',
}

export function noInterface(address: string, device: string | undefined): ApiAddressBlocker {
  return device === undefined
    ? {
        reason: 'NoInterface',
        message: `No network interface of this server is in the network of ${address}, the address of the API.`,
        hint: 'Choose an address of the network in which the servers are, or name the network interface as `muster.k3s.api_interface`.',
      }
    : {
        reason: 'NoInterface',
        message: `This server has no network interface ${device} with an address, to hold ${address}.`,
        hint: 'Correct `muster.k3s.api_interface`: `ip addr` lists the interfaces.',
      }
}

export function taken(address: string): ApiAddressBlocker {
  return {
    reason: 'AddressTaken',
    message: `${address} is this server's own address, so it cannot move to another one.`,
    hint: 'Choose a free address as `muster.k3s.api_address`, the same on all machines.',
  }
}

export function inUse(address: string, device: string, mac: string): ApiAddressBlocker {
  return {
    reason: 'AddressInUse',
    message: `${address}, the address of the API, is in use by a device outside this cluster (MAC address ${mac} on ${device}), so this server does not take it.`,
    hint: 'Choose a free address outside the DHCP range as `muster.k3s.api_address`, the same on all nodes, or give that device another address.',
  }
}

export function vrrpIdInUse(address: string, vrrpId: number, senders: readonly string[]): ApiAddressBlocker {
  return {
    reason: 'VrrpIdInUse',
    message: `Another VRRP group (${senders.join(', ')}) uses id ${vrrpId}, as the servers do for ${address}. The servers ignore that group, but it may obey them and drop its own address.`,
    hint: 'Set `muster.k3s.api_vrrp_id` to an id that is free on this network, the same on all nodes.',
  }
}
