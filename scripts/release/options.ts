import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import type { Published } from '../../src/cli/iso/published.ts'
import { isK3sVersion, k3sVersion } from '../../src/cli/k3s-release.ts'
import { keyText } from '../../src/os/image/base/header.ts'
import { repository } from '../../src/os/image/kit.ts'
import { type SigningKey, signingKey } from '../../src/os/image/signing.ts'
import { type Architecture, architectureNamed } from '../../src/system/architectures.ts'
import { version } from '../../src/version.ts'
import { baseForms, extensionsIn, fileOf, type Form, forms } from '../package/forms.ts'

export interface ReleaseOptions {
  readonly key: SigningKey
  readonly output: string
  readonly architectures: readonly Architecture[]
  readonly forms: readonly Form[]
  readonly hasK3s: boolean
  /** Flags of `muster image build` for the bases. */
  readonly imageFlags: readonly string[]
  readonly published: Published
}

/** Reads the arguments of `npm run release`. Throws before any long work if they are wrong. */
export function releaseOptions(args: string[]): ReleaseOptions {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      key: { type: 'string' },
      url: { type: 'string' },
      k3s: { type: 'string', default: k3sVersion },
      out: { type: 'string', default: join(repository, '.cache/release', version) },
      arch: { type: 'string', multiple: true, default: ['amd64', 'arm64'] },
      only: { type: 'string', multiple: true, default: [...forms] },
    },
  })
  const keyPath = resolve(
    values.key ?? refuse('pass --key FILE, which `openssl genpkey -algorithm ed25519 -out FILE` creates'),
  )
  const key = signingKey(keyPath, false)
  if (existsSync(values.out)) refuse(`${values.out} exists: remove it, or pass --out DIR`)
  const architectures = values.arch.map(
    (name) => architectureNamed(name) ?? refuse(`--arch is amd64 or arm64, not ${name}`),
  )
  const chosen = values.only.map(
    (name) => forms.find((form) => form === name) ?? refuse(`--only is one of ${forms.join(', ')}`),
  )
  const hasK3s = values.k3s !== 'none'
  const isPath = hasK3s && !isK3sVersion(values.k3s)
  const hasFlag = (name: string): boolean => positionals.some((word) => word.startsWith(name))
  if (isPath && (architectures.length > 1 || !hasFlag('--airgap')))
    refuse('a file of k3s needs one --arch, and its container images: add `-- --airgap FILE`')
  const k3s = isPath ? resolve(values.k3s) : values.k3s
  const url = values.url?.replace(/\/+$/, '')
  if (url !== undefined && !/^https?:\/\/[^\s@?#]+$/.test(url))
    refuse('--url is the HTTP address of a directory. Every user gets it, so it takes no password or query')
  const bases = baseForms
    .filter((form) => url !== undefined && chosen.includes(form))
    .flatMap((form) =>
      architectures.map((architecture) => ({
        url: `${url}/${fileOf(form, architecture)}`,
        architecture,
        extensions: extensionsIn(form, architecture),
        hasK3s,
      })),
    )
  return {
    key,
    output: resolve(values.out),
    architectures,
    forms: chosen,
    hasK3s,
    imageFlags: [
      ...['--signing-key', keyPath, '--k3s', k3s],
      ...(hasFlag('--compression') ? [] : ['--compression', '15']),
      ...positionals,
    ],
    published: { key: keyText(key.privateKey), bases },
  }
}

function refuse(reason: string): never {
  throw new Error(reason)
}
