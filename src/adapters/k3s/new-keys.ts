import { createHash, randomBytes } from 'node:crypto'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { K3sSecrets } from '../../core/k3s/types.ts'
import { readIfThere } from '../../system/files.ts'
import { writeAuthorities } from './authority.ts'
import type { KubeAnswer } from './kube-api.ts'
import { KubeApi } from './kube-api.ts'
import { listAll } from './kube-objects.ts'
import type { Scratch } from './scratch.ts'
import { restoreError } from './scratch.ts'
import { moveServingSecret } from './serving-secret.ts'

// Replaces everything of k3s that a stolen server knows, in one run of a restored server that nobody else can reach.
// Nothing trusts the old and the new keys at the same time. If it is interrupted, the result is thrown away.

/** A Secret has up to 1 MiB. */
const pageSize = 10

/** The pods behind webhooks cannot be reached, and policies may read objects that no controller maintains now. */
const withoutAdmission = 'MutatingAdmissionWebhook,ValidatingAdmissionWebhook,ValidatingAdmissionPolicy'

interface Key {
  readonly name: string
  readonly secret: string
}

/** The API server's `EncryptionConfiguration`. The first provider encrypts, and all of them decrypt. */
interface Encryption {
  readonly resources: readonly {
    readonly providers: readonly Readonly<Record<string, { readonly keys?: readonly Key[] }>>[]
  }[]
}

/** Gives the restored data in `scratch` new CAs, passwords, and keys for service accounts and Secrets. */
export async function replaceKeys(scratch: Scratch, old: K3sSecrets, now: Date): Promise<K3sSecrets> {
  const { layout } = scratch
  const configPath = join(layout.server, 'cred/encryption-config.json')
  const text = await readIfThere(configPath)
  const encryption = text === undefined ? undefined : withNewKey(JSON.parse(text) as Encryption, now)
  const flags = [`--kube-apiserver-arg=disable-admission-plugins=${withoutAdmission}`]
  if (encryption !== undefined) {
    // `k3s secrets-encrypt rotate-keys` needs a kubelet, and the same state on the Nodes of all servers.
    await writeFile(scratch.pathOf('encryption.json'), encryption.during, { mode: 0o600 })
    flags.push(`--kube-apiserver-arg=encryption-provider-config=${scratch.pathOf('encryption.json')}`)
  }
  const agentPassword = randomBytes(32).toString('hex')
  await scratch.setPasswords({ ...old, agentPassword })
  await scratch.serve(flags)
  const api = new KubeApi(layout, '127.0.0.1')
  await scratch.until(
    'the API server',
    async () => (await api.ask('server', { path: '/readyz' }))?.status === 200,
  )
  await rewriteSecrets(api)
  if (encryption !== undefined) {
    const hash = createHash('sha256').update(encryption.after).digest('hex')
    await writeFile(configPath, encryption.after)
    await writeFile(join(layout.server, 'cred/encryption-state.json'), `reencrypt_finished-${hash}`)
  }
  // This also saves the files on the disk to etcd, the old CAs among them. So those come last.
  await scratch.command(['token', 'rotate'])
  const token = (await readIfThere(join(layout.server, 'token'))) ?? ''
  const serverPassword = token.trim().split(':').at(-1) ?? ''
  if (serverPassword === '' || serverPassword === old.serverPassword)
    throw restoreError('k3s kept its old token')
  const fresh = scratch.pathOf('authorities')
  const caHash = await writeAuthorities(join(fresh, 'tls'), now)
  await publishRootCa(api, await readFile(join(fresh, 'tls/server-ca.crt'), 'utf8'))
  // This command reads the token file, and the server still expects the password that it started with.
  await scratch.setPasswords({ ...old, agentPassword })
  await scratch.command(['certificate', 'rotate-ca', '--force', '--path', fresh])
  // This server may sign it again with the old CA, so the restored one checks too.
  await moveServingSecret(layout, '127.0.0.1', join(fresh, 'tls'), now.getTime())
  await scratch.stop()
  await cp(join(fresh, 'tls'), layout.tls, { recursive: true })
  return { caHash, serverPassword, agentPassword }
}

/** The configuration with a new key before the old ones, and with that key alone. */
export function withNewKey(
  config: Encryption,
  now: Date,
): { readonly during: string; readonly after: string } {
  const secret = randomBytes(32).toString('base64')
  const changed = (keepsOld: boolean): string => {
    const resources = config.resources.map((resource) => {
      const keyed = resource.providers.find((provider) => provider['identity'] === undefined)
      const providers = resource.providers.flatMap((provider) => {
        const [kind = '', { keys = [] } = {}] = Object.entries(provider)[0] ?? []
        if (provider !== keyed) return keepsOld || kind === 'identity' ? [provider] : []
        const key = { name: `${kind}key-${now.toISOString()}`, secret }
        return [{ [kind]: { keys: keepsOld ? [key, ...keys] : [key] } }]
      })
      return { ...resource, providers }
    })
    return JSON.stringify({ ...config, resources })
  }
  return { during: changed(true), after: changed(false) }
}

/**
 * Gives the new CA to every namespace before any pod starts. The controller manager would do so only once it has been
 * elected, and a program that has read the old CA by then never reaches the API again.
 */
async function publishRootCa(api: KubeApi, ca: string): Promise<void> {
  const name = 'kube-root-ca.crt'
  const fieldSelector = `metadata.name=${name}`
  const copies = await listAll((path) => api.ask('server', { path }), '/api/v1/configmaps', { fieldSelector })
  if (copies === undefined) throw restoreError(`cannot list the ConfigMaps ${name}`)
  for (const { namespace } of copies.map(({ metadata }) => metadata)) {
    const path = `/api/v1/namespaces/${namespace}/configmaps/${name}`
    const answer = await api.ask('server', { path, method: 'PATCH', body: { data: { 'ca.crt': ca } } })
    bodyOf(answer, `write ConfigMap ${namespace}/${name}`)
  }
}

/**
 * Writes every Secret again, which encrypts it with the first key. Deletes the tokens with which nodes can join, and
 * empties those of service accounts, which the controller manager then signs with the new key.
 */
async function rewriteSecrets(api: KubeApi): Promise<void> {
  let next = ''
  do {
    const path = `/api/v1/secrets?limit=${pageSize}${next === '' ? '' : `&continue=${encodeURIComponent(next)}`}`
    const { items, metadata } = bodyOf(await api.ask('server', { path }), 'list the Secrets') as SecretList
    for (const {
      metadata: { namespace, name },
      type,
      immutable,
    } of items ?? []) {
      const isSigned = type === 'kubernetes.io/service-account-token' && immutable !== true
      const change =
        type === 'bootstrap.kubernetes.io/token'
          ? { method: 'DELETE' as const }
          : { method: 'PATCH' as const, body: isSigned ? { data: { token: null, 'ca.crt': null } } : {} }
      const answer = await api.ask('server', {
        path: `/api/v1/namespaces/${namespace}/secrets/${name}`,
        ...change,
      })
      if (answer?.status !== 404) bodyOf(answer, `write Secret ${namespace}/${name}`)
    }
    next = metadata?.continue ?? ''
  } while (next !== '')
}

interface SecretList {
  readonly items?:
    | readonly {
        readonly type?: string
        readonly immutable?: boolean
        readonly metadata: { namespace: string; name: string }
      }[]
    | null
  readonly metadata?: { readonly continue?: string }
}

function bodyOf(answer: KubeAnswer | undefined, purpose: string): unknown {
  if (answer?.status === 200) return answer.body
  const { message = `status ${answer?.status}` } = (answer?.body ?? {}) as { readonly message?: string }
  throw restoreError(
    `cannot ${purpose}: ${answer === undefined ? 'the API server is not responding' : message}`,
  )
}
