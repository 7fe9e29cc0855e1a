import type { ApiAddressBlocker as Blocker } from '../../core/ports.ts'
import type { Purpose } from './purposes.ts'

// Reasons why this machine cannot hold a virtual IP, for the conditions `ApiAddress` and `SiteAddress`.

export function notInstalled({ holder, title }: Purpose): Blocker {
  return {
    reason: 'KeepalivedMissing',
    message: `keepalived is not installed, so this ${holder} cannot hold the ${title}.`,
    hint: 'Install it. On Debian: `apt install keepalived`.',
  }
}

export function notRoot({ holder, title }: Purpose): Blocker {
  return {
    reason: 'NotRoot',
    message: `keepalived needs real root privileges for its health check, so this ${holder} cannot hold the ${title}.`,
    hint: 'Run the agent, or its lab, as root.',
  }
}

export function notStarted({ holder, unit }: Purpose, detail: string): Blocker {
  return {
    reason: 'KeepalivedFailed',
    message: `keepalived failed to start on this ${holder}: ${detail}`,
    hint: `See \`journalctl -u ${unit}\`.`,
  }
}

export function noInterface(
  { holder, title, keys }: Purpose,
  address: string,
  device: string | undefined,
): Blocker {
  return device === undefined
    ? {
        reason: 'NoInterface',
        message: `This ${holder} has no network interface in the subnet of the ${title} ${address}.`,
        hint: `Use an address in the ${holder}s' subnet, or set \`${keys.device}\`.`,
      }
    : {
        reason: 'NoInterface',
        message: `This ${holder} cannot hold ${address}: the network interface ${device} does not exist or has no address.`,
        hint: `Check \`${keys.device}\` against the output of \`ip addr\`.`,
      }
}

export function taken({ holder, keys }: Purpose, address: string): Blocker {
  return {
    reason: 'AddressTaken',
    message: `${address} is this ${holder}'s own address, so it cannot fail over to another ${holder}.`,
    hint: `Set \`${keys.address}\` to a free address, the same on all nodes.`,
  }
}

export function inUse(
  { holder, title, keys }: Purpose,
  address: string,
  device: string,
  mac: string,
): Blocker {
  return {
    reason: 'AddressInUse',
    message: `The ${title} ${address} is in use by a device outside this cluster (MAC address ${mac} on ${device}), so this ${holder} will not claim it.`,
    hint: `Set \`${keys.address}\` on all nodes to a free address outside the DHCP range, or give that device another address.`,
  }
}

export function vrrpIdInUse(
  { holder, keys }: Purpose,
  address: string,
  vrrpId: number,
  senders: readonly string[],
): Blocker {
  return {
    reason: 'VrrpIdInUse',
    message: `Another VRRP group (${senders.join(', ')}) uses id ${vrrpId}, which the ${holder}s use for ${address}. The ${holder}s ignore that group, but it may yield to them and drop its own address.`,
    hint: `Set \`${keys.vrrpId}\` to an id that is free on this network, the same on all nodes.`,
  }
}
