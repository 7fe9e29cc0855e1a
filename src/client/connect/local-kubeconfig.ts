import { parse, stringify } from 'yaml'

interface Kubeconfig {
  readonly clusters?: readonly { readonly cluster?: Readonly<Record<string, unknown>> }[]
  readonly users?: readonly { readonly user?: Readonly<Record<string, unknown>> }[]
}

/**
 * A kubeconfig for a local port, with nothing of the node's but its certificates and key. A kubeconfig can name programs
 * to run and files to send, and the node is not trusted with this computer.
 */
export function localKubeconfig(original: string, name: string, port: number): string {
  const { clusters, users } = (parse(original) ?? {}) as Kubeconfig
  const copy = (from: Readonly<Record<string, unknown>> | undefined, ...keys: readonly string[]): object =>
    Object.fromEntries(keys.flatMap((key) => (typeof from?.[key] === 'string' ? [[key, from[key]]] : [])))
  const cluster = {
    server: `https://127.0.0.1:${port}`,
    ...copy(clusters?.[0]?.cluster, 'certificate-authority-data'),
  }
  return stringify(
    {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name, cluster }],
      users: [{ name, user: copy(users?.[0]?.user, 'client-certificate-data', 'client-key-data') }],
      contexts: [{ name, context: { cluster: name, user: name } }],
      'current-context': name,
    },
    { lineWidth: 0 },
  )
}
