import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { agentTokenPath, tokenPath } from '../../core/k3s/files.ts'
import type { NodeView } from '../../core/node.ts'
import { hiddenIn } from './scrub.ts'

/** Files of k3s that end with a password. */
const passwordFiles = [tokenPath, agentTokenPath, '/etc/rancher/node/password']

const rereadAfterMs = 5_000

/** Where a node has secrets. */
export interface SecretSources {
  readonly config: object
  /** Derived from the token. Every byte string counts. */
  readonly keys: object
  readonly root: string
  readonly view: () => Pick<NodeView, 'secrets' | 'spec'>
}

/** Returns a function that lists every secret that this start of the agent has seen, the longest first. */
export function secretsOf({ config, keys, root, view }: SecretSources): () => readonly string[] {
  const known = new Set([
    ...hiddenIn({ ...config, saidBy: undefined }),
    ...Object.values(keys).flatMap((value: unknown) => (value instanceof Uint8Array ? encoded(value) : [])),
  ])
  let last:
    | {
        readonly spec: object
        readonly secret: string | undefined
        readonly at: number
        readonly all: readonly string[]
      }
    | undefined
  return () => {
    const { secrets, spec } = view()
    if (last?.spec === spec && last.secret === secrets[0] && performance.now() - last.at < rereadAfterMs)
      return last.all
    const passwords = passwordFiles.flatMap((path) => passwordIn(join(root, path)))
    const network = secrets.flatMap((hex) => encoded(Buffer.from(hex, 'hex')))
    for (const secret of [...hiddenIn(spec), ...network, ...passwords]) known.add(secret)
    last = {
      spec,
      secret: secrets[0],
      at: performance.now(),
      all: [...known].toSorted((a, b) => b.length - a.length),
    }
    return last.all
  }
}

function encoded(bytes: Uint8Array): readonly string[] {
  return (['hex', 'base64', 'base64url'] as const).map((form) => Buffer.from(bytes).toString(form))
}

function passwordIn(path: string): readonly string[] {
  try {
    return readFileSync(path, 'utf8').trim().split(':').slice(-1)
  } catch {
    return []
  }
}
