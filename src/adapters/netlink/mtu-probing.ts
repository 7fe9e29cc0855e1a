import { readFileSync, writeFileSync } from 'node:fs'
import { messageOf } from '../../errors/index.ts'

/** It applies to IPv6 too. */
const setting = '/proc/sys/net/ipv4/tcp_mtu_probing'

/**
 * Has TCP try smaller packets when large ones vanish without ICMP. Linux offers this only for a whole network namespace.
 * Returns a warning if it stays off.
 */
export function enableMtuProbing(): string | undefined {
  try {
    if (readFileSync(setting, 'utf8').trim() === '0') writeFileSync(setting, '1')
    return undefined
  } catch (error) {
    return `cannot set net.ipv4.tcp_mtu_probing=1, so connections stall on a path that drops large packets: ${messageOf(error)}`
  }
}
