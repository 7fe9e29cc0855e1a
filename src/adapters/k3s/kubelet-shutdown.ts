import { join } from 'node:path'
import { kubeletShutdown } from '../../core/k3s/shutdown.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'
import type { K3sLayout } from './layout.ts'

/** Lets the kubelet delay a shutdown of its machine until its pods have ended. It reads this when k3s starts. */
export async function writeKubeletShutdown({ agent }: K3sLayout): Promise<void> {
  const path = join(agent, 'etc/kubelet.conf.d', kubeletShutdown.path)
  if ((await readIfThere(path)) !== kubeletShutdown.text)
    await writeDurably(path, kubeletShutdown.text, 0o600)
}
