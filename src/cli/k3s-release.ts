import { chmodSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'
import { architectureNamed, architectures } from '../system/architectures.ts'
import { cacheHome } from '../system/cache-home.ts'

/** The release that hints name. */
export const k3sVersion = 'v1.36.8'

/** Where k3s publishes its releases. $MUSTER_K3S_RELEASES names a mirror with the same paths. */
const releases = 'https://github.com/k3s-io/k3s/releases/download'

/** What `--k3s` and `--airgap` take in place of a path. */
const versionPattern = /^v\d+\.\d+\.\d+(\+k3s\d+)?$/

/** A file of a release: the program, or the images of the pods that it starts itself. */
export type K3sAsset = 'program' | 'airgap'

export function isK3sVersion(text: string): boolean {
  return versionPattern.test(text)
}

/** The tag of the release that a flag names; undefined for a path. */
export function tagOf(pathOrVersion: string): string | undefined {
  if (!versionPattern.test(pathOrVersion) || existsSync(pathOrVersion)) return undefined
  return pathOrVersion.includes('+') ? pathOrVersion : `${pathOrVersion}+k3s1`
}

/** Throws ERR_IMAGE_AIRGAP if `--k3s` and `--airgap` name different releases. */
export function checkSameRelease(k3s: string | undefined, airgap: readonly string[]): void {
  const tag = tagOf(k3s ?? '')
  const path = tag && airgap.find((each) => (tagOf(each) ?? tag) !== tag)
  if (path) throw new MusterError('ERR_IMAGE_AIRGAP', { path, detail: `\`--k3s\` is ${k3s}` })
}

/**
 * The path of a file of k3s, for a flag that takes a path or a version. A version is downloaded once, and its checksum
 * compared. Throws ERR_K3S_RELEASE.
 */
export async function k3sFile(
  pathOrVersion: string,
  file: K3sAsset,
  { terminal, signal }: Pick<Invocation, 'terminal' | 'signal'>,
  processor: string = process.arch,
): Promise<string> {
  const tag = tagOf(pathOrVersion)
  if (tag === undefined) return pathOrVersion
  const { environment, stderr } = terminal
  const known = architectureNamed(processor)
  const architecture = known === undefined ? processor : architectures[known].name
  const program = architecture === 'amd64' ? 'k3s' : `k3s-${architecture}`
  const name = file === 'program' ? program : `k3s-airgap-images-${architecture}.tar.zst`
  // A lab takes the images from the folder `images` beside the program.
  const foreign = known === architectureNamed(process.arch) ? '' : architecture
  const directory = join(cacheHome(environment), 'k3s', tag, foreign, file === 'airgap' ? 'images' : '')
  const path = join(directory, name)
  if (existsSync(path)) return path
  const from = `${(environment['MUSTER_K3S_RELEASES'] || releases).replace(/\/+$/, '')}/${encodeURIComponent(tag)}`
  const { openUrl, shownUrl } = await import('../system/download.ts')
  const { connectionFault } = await import('../system/tunnel.ts')
  const { downloadFile, requireChecksum } = await import('../system/download-file.ts')
  const say = (line: string): void => void stderr.write(`${line}\n`)
  const options = { environment, signal, say, staysOnHttps: from.startsWith('https:') }
  try {
    const sums = await text((await openUrl(`${from}/sha256sum-${architecture}.txt`, options)).body)
    const sum = sums
      .split('\n')
      .map((line) => line.trim().split(/\s+\*?/))
      .find(([, of]) => of === name)?.[0]
    if (sum === undefined) throw new Error(`the release has no checksum for ${name}`)
    say(`downloading ${name} from release ${tag}`)
    const verify = async (part: string): Promise<void> => {
      await requireChecksum(part, sum, name)
      if (file === 'program') chmodSync(part, 0o755)
    }
    await downloadFile(`${from}/${name}`, path, verify, options)
    return path
  } catch (error) {
    const detail = `${shownUrl(from)}: ${connectionFault(error)}`
    throw new MusterError('ERR_K3S_RELEASE', { version: tag, detail }, { cause: error })
  }
}
