import { parseAddress } from './ip.ts'

/**
 * The number of the group that shares the address, from 1 to 255. The default differs for 255 addresses in a row, so that
 * clusters on one link rarely have the same.
 */
export function vrrpIdOf({
  address,
  vrrpId,
}: {
  readonly address: string
  readonly vrrpId?: number
}): number {
  return vrrpId ?? Number((parseAddress(address)?.value ?? 0n) % 255n) + 1
}
