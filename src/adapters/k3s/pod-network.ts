import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { overlayDeviceName } from '../../core/k3s/files.ts'
import type { RunProgram } from '../../core/ports.ts'
import { readIfThere } from '../../system/files.ts'

/** The bridge of this machine's own pods. Traffic of other pods arrives through the overlay. */
export const podBridgeName = 'cni0'
export const flannelDevices: readonly string[] = ['flannel.1', 'flannel-v6.1', 'flannel-wg', 'flannel-wg-v6']

/**
 * Removes flannel's devices and routes, as a reboot would. In another etcd, the nodes have other pod subnets, and flannel
 * corrects none of these. Does nothing where flannel has not run.
 */
export async function removePodNetwork(root: string, exec: RunProgram): Promise<void> {
  const path = join(root === '' ? '/' : root, 'run/flannel/subnet.env')
  const settings = await readIfThere(path)
  if (settings === undefined) return
  // Some of the devices do not exist, so exit codes tell nothing.
  for (const device of [podBridgeName, ...flannelDevices]) await exec(['ip', 'link', 'delete', device])
  for (const [, ipv6, networks = ''] of settings.matchAll(/^FLANNEL_(IPV6_)?NETWORK=(.+)$/gm))
    for (const network of networks.split(','))
      await exec(['ip', ipv6 ? '-6' : '-4', 'route', 'flush', 'root', network, 'dev', overlayDeviceName])
  await rm(path)
}
