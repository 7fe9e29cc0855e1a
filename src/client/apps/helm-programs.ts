import { createReadStream, existsSync, rmSync, statSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { basename, delimiter, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { writeStream } from '../../apps/pack.ts'
import { runProgram } from '../../components/app-tools.ts'
import { compareVersions } from '../../core/model/version.ts'
import { MusterError } from '../../errors/index.ts'
import { architectureOf, linkageOf } from '../../os/image/elf.ts'
import { streamContent } from '../../os/image/root/content.ts'
import { Spool } from '../../os/image/root/spool.ts'
import { cacheHome } from '../../system/cache-home.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { openUrl, shownUrl } from '../../system/download.ts'
import { downloadFile, requireChecksum } from '../../system/download-file.ts'
import { isExecutable } from '../../system/files.ts'
import { indexTar } from '../../system/tar-index.ts'
import { connectionFault } from '../../system/tunnel.ts'
import type { Build } from './build-context.ts'

/** The oldest that muster is tested with. A computer without such a Helm downloads it. */
const defaultVersion = 'v4.2.0'

/** $MUSTER_HELM_RELEASES names a mirror with the same files. */
const releases = 'https://get.helm.sh'

export interface HelmPrograms {
  /** Runs on this computer. */
  readonly own: string
  /** For the nodes, by architecture. */
  readonly linux: ReadonlyMap<string, string>
}

export function findProgram(name: string, { environment }: Pick<Build, 'environment'>): string | undefined {
  const file = process.platform === 'win32' ? `${name}.exe` : name
  return (environment['PATH'] ?? '')
    .split(delimiter)
    .map((directory) => join(directory, file))
    .find(isExecutable)
}

/** Takes the given programs, or else that in the PATH, and downloads what is missing. Throws ERR_APP_HELM. */
export async function helmPrograms(given: readonly string[], build: Build): Promise<HelmPrograms> {
  const candidates = given.length > 0 ? given : [findProgram('helm', build) ?? []].flat()
  const ownArchitecture = process.arch === 'x64' ? 'amd64' : process.arch
  const found = new Map<string, string>()
  let own: { readonly path: string; readonly version: string } | undefined
  for (const path of candidates) {
    const [version, architecture] = await Promise.all([versionOf(path), staticArchitecture(path)])
    const isUsable =
      version === undefined
        ? architecture !== undefined && (process.platform !== 'linux' || architecture !== ownArchitecture)
        : version.startsWith('v4.') && compareVersions(version, defaultVersion) >= 0
    if (!isUsable && given.length > 0)
      throw new MusterError('ERR_APP_HELM', { detail: `${path} is ${version ?? 'no such program'}` })
    if (isUsable && version !== undefined) own ??= { path, version }
    if (isUsable && architecture !== undefined) found.set(architecture, path)
  }
  const version = own?.version ?? defaultVersion
  const linux = new Map<string, string>()
  for (const each of build.architectures)
    linux.set(each, found.get(each) ?? (await download(`${version}-linux-${each}`, build)))
  const system = process.platform === 'win32' ? 'windows' : process.platform
  return { own: own?.path ?? (await download(`${version}-${system}-${ownArchitecture}`, build)), linux }
}

async function versionOf(path: string): Promise<string | undefined> {
  const ran = await runProgram([path, 'version', '--short']).catch(() => undefined)
  return /^v\d+\.\d+\.\d+/.exec(ran?.stdout ?? '')?.[0]
}

/** Undefined unless any Linux can run it. A version manager's shim needs its own installation. */
async function staticArchitecture(path: string): Promise<string | undefined> {
  const bytes = await readFile(path).catch(() => Buffer.alloc(0))
  const linkage = linkageOf(bytes)
  return linkage !== undefined &&
    linkage.interpreter === undefined &&
    bytes.includes('helm.sh/helm/v4/pkg/cmd')
    ? architectureOf(bytes)
    : undefined
}

/** @param edition such as `v4.2.0-linux-arm64` */
async function download(edition: string, build: Build): Promise<string> {
  const path = join(
    cacheHome(build.environment),
    'helm',
    edition,
    edition.includes('windows') ? 'helm.exe' : 'helm',
  )
  if (existsSync(path)) return path
  const url = `${(build.environment['MUSTER_HELM_RELEASES'] || releases).replace(/\/+$/, '')}/helm-${edition}.tar.gz`
  build.say(`downloading Helm ${edition}`)
  try {
    const sum = await text((await openUrl(`${url}.sha256sum`, build)).body)
    const archive = `${path}.tar.gz`
    const verify = (part: string): Promise<void> => requireChecksum(part, sum.slice(0, 64), basename(url))
    await downloadFile(url, archive, verify, build)
    using _ = { [Symbol.dispose]: () => rmSync(archive, { force: true }) }
    using scratch = scratchDirectory(join(build.scratch, 'helm-'))
    const plain = await new Spool(scratch.path).take(createReadStream(archive), statSync(archive).size)
    const program = [...indexTar(plain)].find(({ name }) => /\/helm(\.exe)?$/.test(name))
    if (program === undefined) throw new Error('it does not contain the program')
    await writeStream(path, streamContent(program.content), 0o755)
    return path
  } catch (error) {
    build.signal.throwIfAborted()
    throw new MusterError(
      'ERR_APP_HELM',
      { detail: `${shownUrl(url)}: ${connectionFault(error)}` },
      { cause: error },
    )
  }
}
