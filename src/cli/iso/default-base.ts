import { createHash } from 'node:crypto'
import { basename, dirname, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { openBase, type ReadOptions } from '../../os/image/base/read-base.ts'
import { cacheHome } from '../../system/cache-home.ts'
import { downloadFile } from '../../system/download-file.ts'
import { sha256 } from '../../system/sha256.ts'
import { connectionFault } from '../../system/tunnel.ts'
import { version } from '../../version.ts'
import { archOf } from '../arch-flag.ts'
import type { Invocation } from '../command.ts'
import { extensionsOf, type Needs } from '../commands/image-build.ts'
import { buildOnlyFlag } from './from-base.ts'
import { published, type PublishedBase } from './published.ts'

/**
 * What `--base` is if nobody names one: the path of this release's base, or `none` if the site needs a build. The folder
 * does not remember it, so a newer muster brings a newer OS. Throws ERR_BASE_DOWNLOAD.
 */
export async function defaultBase(invocation: Invocation, needs: Needs): Promise<string> {
  if (published().bases.length === 0) return 'none'
  const base = fittingBase(invocation, needs)
  if (typeof base === 'object') return cached(invocation, base)
  invocation.terminal.stderr.write(`building the image, because no base of this release has ${base}\n`)
  return 'none'
}

/** `--fresh` is not remembered, but the build must be: the next ISO would otherwise lose Debian's fixes again. */
export function withLastingBuild(invocation: Invocation): Invocation {
  const { flags, site, terminal } = invocation
  const isNamed = flags.isSet('base') || site?.settings().base || terminal.environment['MUSTER_BASE']
  if (isNamed || !flags.isSet('fresh') || published().bases.length === 0) return invocation
  return { ...invocation, flags: flags.with('base', 'none') }
}

/** The smallest base that has all that the site needs, or else what none has. */
function fittingBase(invocation: Invocation, needs: Needs): PublishedBase | string {
  const { flags, site } = invocation
  const flag = needs.secureBoot ? 'secure-boot' : needs.wifi ? 'wifi' : buildOnlyFlag(flags)
  if (flag !== undefined) return `--${flag}`
  const saved = flags.texts('forget').includes('k3s') ? undefined : site?.settings().k3s
  const k3s = flags.text('k3s') ?? saved ?? (needs.k3s ? undefined : 'none')
  // A base would replace the k3s that the owner chose.
  if (k3s !== undefined && k3s !== 'none') return `a choice of k3s (${k3s}; \`--forget k3s\` drops it)`
  return (
    published().bases.find(
      ({ architecture, extensions, hasK3s }) =>
        architecture === (archOf(invocation) ?? 'x86_64') &&
        hasK3s === (k3s === undefined) &&
        extensionsOf(invocation).every((name) => name === 'qemu-guest-agent' || extensions.includes(name)),
    ) ?? 'this combination of --arch, --with and --k3s'
  )
}

/** Downloads a base, unless the cache has an intact copy. Only a verified one gets its name in the cache. */
async function cached(
  { terminal, signal }: Invocation,
  { url, architecture }: PublishedBase,
): Promise<string> {
  const { environment } = terminal
  const origin = sha256(`${published().key} ${dirname(url)}`).slice(0, 12)
  const path = join(cacheHome(environment), 'bases', origin, basename(url))
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const options = { environment, signal, say, architecture }
  if (
    await verify(path, options).then(
      () => true,
      () => false,
    )
  )
    return path
  say(`downloading ${url}`)
  await downloadFile(url, path, (part) => verify(part, options), options).catch((error: unknown) => {
    signal.throwIfAborted()
    const isOther = error instanceof MusterError && error.code === 'ERR_BASE_IMAGE'
    const detail = isOther ? 'the server sent no valid base image' : connectionFault(error)
    throw new MusterError('ERR_BASE_DOWNLOAD', { url, detail }, { cause: error })
  })
  return path
}

async function verify(path: string, options: ReadOptions): Promise<void> {
  await using base = await openBase(path, options)
  const { header } = base
  if (header.publisher !== published().key)
    throw new Error('it is not signed by the publisher of this muster')
  if (header.version !== version || header.architecture !== options.architecture)
    throw new Error(`it is version ${header.version} for ${header.architecture}`)
  const hash = createHash('sha256')
  for await (const chunk of base.iso()) hash.update(chunk)
  if (hash.digest('hex') !== header.sha256) throw new Error('its content does not match its signature')
}
