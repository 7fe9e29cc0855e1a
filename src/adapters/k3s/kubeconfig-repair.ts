import { readlink, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { apiPort, configPath } from '../../core/k3s/files.ts'
import { readIfThere, writeDurably } from '../../system/files.ts'
import { agentProxyPort } from './kube-api.ts'
import type { K3sLayout } from './layout.ts'

/**
 * Under muster 0.3.0, a trial restore replaced the kubeconfig with a link into its scratch directory. k3s writes the file
 * only when it starts, so this writes the same one (k3s pkg/clientaccess/kubeconfig.go).
 */
export async function repairKubeconfig({ root, data, tls, kubeconfig }: K3sLayout): Promise<void> {
  const target = await readlink(kubeconfig).catch(() => '')
  if (!target.startsWith(join(data, 'muster-'))) return
  const [ca, certificate, key] = await Promise.all(
    ['server-ca.crt', 'client-admin.crt', 'client-admin.key'].map((name) => readIfThere(join(tls, name))),
  )
  if (ca === undefined || certificate === undefined || key === undefined) return rm(kubeconfig)
  const isWitness = /^disable-apiserver: true$/m.test((await readIfThere(join(root, configPath))) ?? '')
  const text = `apiVersion: v1
kind: Config
clusters:
- name: default
  cluster:
    certificate-authority-data: ${btoa(ca)}
    server: https://127.0.0.1:${isWitness ? agentProxyPort : apiPort}
contexts:
- name: default
  context:
    cluster: default
    user: default
current-context: default
users:
- name: default
  user:
    client-certificate-data: ${btoa(certificate)}
    client-key-data: ${btoa(key)}
`
  await writeDurably(kubeconfig, text, 0o600)
}
