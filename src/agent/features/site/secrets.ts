import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { tokenPrimitives } from '../../../components/index.ts'
import type { AgentConfig } from '../../../config/index.ts'
import { agentTokenPath, tokenPath } from '../../../core/k3s/files.ts'
import { orElse } from '../../../core/model/or-else.ts'
import type { NodeView } from '../../../core/node.ts'
import { deriveKeys } from '../../../core/token/key-schedule.ts'
import { parseVoucher } from '../../../core/token/voucher.ts'
import { formsOf, hiddenIn, hiddenInFile } from './hidden-texts.ts'
import { secretLengthMin } from './scrub.ts'

/** Files of k3s that end with a password. */
const passwordFiles = [tokenPath, agentTokenPath, '/etc/rancher/node/password']

/** Directories in which k3s has settings with credentials, or keys. */
const k3sDirectories = [
  '/etc/rancher/k3s',
  '/etc/rancher/k3s/config.yaml.d',
  ...['agent', 'server/cred', 'server/tls', 'server/tls/etcd'].map((name) => `/var/lib/rancher/k3s/${name}`),
]

const rereadAfterMs = 10_000

/** Where a node has secrets. */
export interface SecretSources {
  readonly config: AgentConfig
  /** Every byte string in it counts. */
  readonly keys: object
  readonly root: string
  readonly view: () => Pick<NodeView, 'secrets' | 'spec'>
}

/**
 * Returns a function that lists every secret that this start of the agent has seen, in all its forms, the longest first. With
 * `isFresh`, it reads the files again even if it has just done so.
 */
export function secretsOf({
  config,
  keys,
  root,
  view,
}: SecretSources): (isFresh?: boolean) => readonly string[] {
  const known = new Set<string>()
  let all: readonly string[] = []
  const add = (secrets: readonly string[]): void => {
    const count = known.size
    for (const secret of secrets.filter(({ length }) => length >= secretLengthMin).flatMap(formsOf))
      known.add(secret)
    if (known.size > count) all = [...known].toSorted((a, b) => b.length - a.length)
  }
  const voucher = parseVoucher(config.voucher ?? '', tokenPrimitives)
  add(hiddenIn({ ...config, saidBy: undefined }))
  add(bytesIn({ ...keys, voucher: typeof voucher === 'string' ? undefined : voucher.seed }))
  const texts = new Map<string, string>()
  const ifChanged = (path: string): string => {
    const [before, text] = [texts.get(path), orElse(() => readFileSync(join(root, path), 'utf8'), '')]
    texts.set(path, text)
    return text === before ? '' : text
  }
  let last: { readonly spec: object; readonly secret: string | undefined; readonly at: number } | undefined
  let isCurrent = false
  return (isFresh = false) => {
    // A site has hundreds of texts, and no secret changes while they are scrubbed in one go.
    if (isCurrent && !isFresh) return all
    isCurrent = true
    queueMicrotask(() => (isCurrent = false))
    const { secrets, spec } = view()
    if (last?.spec !== spec || last.secret !== secrets[0]) {
      const network = secrets.map((hex) => Buffer.from(hex, 'hex'))
      add([
        ...hiddenIn(spec),
        ...network.flatMap((secret) => bytesIn({ secret, ...deriveKeys(secret, tokenPrimitives) })),
      ])
    } else if (!isFresh && performance.now() - last.at < rereadAfterMs) return all
    last = { spec, secret: secrets[0], at: performance.now() }
    add(passwordFiles.flatMap((path) => ifChanged(path).trim().split(':').slice(-1)))
    add(k3sFiles(root).map(ifChanged).filter(Boolean).flatMap(hiddenInFile))
    return all
  }
}

function bytesIn(keys: object): readonly string[] {
  return Object.values(keys).flatMap((value: unknown) =>
    value instanceof Uint8Array
      ? (['hex', 'base64', 'base64url'] as const).map((form) => Buffer.from(value).toString(form))
      : [],
  )
}

function k3sFiles(root: string): readonly string[] {
  return k3sDirectories.flatMap((directory) =>
    orElse(() => readdirSync(join(root, directory)), []).flatMap((name) =>
      /\.(key|ya?ml|json)$/.test(name) ? join(directory, name) : [],
    ),
  )
}
