import { statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { type Architecture, architectures } from '../../system/architectures.ts'
import { DamagedInput } from '../../system/damaged.ts'
import { scratchDirectory } from '../../system/disposable.ts'
import { imagesNamedBy } from './k3s-program.ts'
import { readContent, wholeFile } from './root/content.ts'
import { applyLayer } from './root/layer.ts'
import { Root } from './root/root.ts'
import { isSavedImage, listSavedImages } from './root/saved-image.ts'
import { Spool } from './root/spool.ts'

// k3s skips an archive that it cannot import, and pulls an image that it lacks. Only an offline site would notice.

/** k3s chooses the format by the file's name. `magic` matches its first bytes in hexadecimal. */
const formats = [
  { endings: ['.tar.zst', '.tzst'], magic: /^(28b52ffd|5.2a4d18)/, isReadable: true },
  { endings: ['.tar.gz', '.tgz'], magic: /^1f8b/, isReadable: true },
  { endings: ['.tar.bz2', '.tbz'], magic: /^425a68/, isReadable: false },
  { endings: ['.tar.lz4'], magic: /^04224d18/, isReadable: false },
  { endings: ['.tar'], magic: /^.{514}7573746172/, isReadable: true },
] as const

/** The window descriptor of a zstd frame that needs 32 MiB, which is all that k3s grants. */
const zstdWindowMax = (25 - 10) << 3

interface Target {
  readonly architecture: Architecture
  readonly k3s: { readonly program: Buffer; readonly version: string } | undefined
  /** A directory for temporary files. */
  readonly work: string
  readonly say: (line: string) => void
}

/** Throws ERR_IMAGE_AIRGAP unless this k3s can import and run what the files of `--airgap` hold. */
export async function checkAirgap(paths: readonly string[], target: Target): Promise<void> {
  const archives = new Map<string, readonly string[]>()
  for (const path of paths) {
    try {
      const twin = [...archives.keys()].find((other) => other !== path && basename(other) === basename(path))
      if (twin !== undefined) throw new DamagedInput(`it would replace ${twin}: rename one of them`)
      archives.set(path, await imagesIn(path, target))
    } catch (error) {
      throw error instanceof DamagedInput
        ? new MusterError('ERR_IMAGE_AIRGAP', { path, detail: error.message })
        : error
    }
  }
  checkVersions(archives, target)
}

/** Names of the images in an archive. Throws DamagedInput. */
async function imagesIn(path: string, { architecture, work, say }: Target): Promise<readonly string[]> {
  if (!statSync(path).isFile()) throw new DamagedInput('it is not a file')
  if (basename(path).startsWith('.')) throw new DamagedInput('its name begins with a dot: rename it')
  if (path.endsWith('.txt')) {
    say(`warning: ${path} only lists images, which each node will pull from their registries`)
    return []
  }
  if (!formatOf(path).isReadable) {
    say(`warning: the images in ${path} were not checked: muster reads only zstd, gzip and plain archives`)
    return []
  }
  using scratch = scratchDirectory(join(work, 'airgap-'))
  const files = new Root()
  applyLayer(files, await new Spool(scratch.path).plain(wholeFile(path)))
  const images = isSavedImage(files) ? listSavedImages(files) : []
  if (images.length === 0) throw new DamagedInput('it holds no container images')
  const wanted = architectures[architecture].name
  const named = images.filter(({ names }) => names.length > 0)
  if (named.length === 0)
    say(`warning: the images in ${path} have no names for pods to use: save them by name, not by id`)
  const usable = images.filter((image) => image.architectures.includes(wanted))
  const names = usable.flatMap((image) => image.names)
  const foreign = (usable.length === 0 ? images : named).find(
    (image) => image.architectures.length > 0 && !image.names.some((name) => names.includes(name)),
  )
  if (foreign !== undefined)
    throw new DamagedInput(
      `${foreign.names[0] ?? 'it'} is for ${foreign.architectures.join(', ')}, not for ${wanted}`,
    )
  return names.map((name) => name.replace(/^docker\.io\//, ''))
}

function formatOf(path: string): (typeof formats)[number] {
  const head = readContent(wholeFile(path), 512)
  const format = formats.find(({ magic }) => magic.test(head.toString('hex')))
  if (format === undefined)
    throw new DamagedInput(
      'it is not a tar archive, either plain or compressed with zstd, gzip, bzip2 or lz4',
    )
  if (!format.endings.some((ending) => path.endsWith(ending)))
    throw new DamagedInput(`k3s imports this format only if the name ends in ${format.endings[0]}`)
  if (head.toString('hex', 0, 4) === '28b52ffd' && needsLargeWindow(head))
    throw new DamagedInput('k3s cannot decompress it: use zstd without --ultra, and with at most --long=25')
  return format
}

/** RFC 8878, 3.1.1.1: the window of a frame with a single segment is as large as its content. */
function needsLargeWindow(frame: Buffer): boolean {
  const [flags = 0, window = 0] = frame.subarray(4)
  if ((flags & 0x20) === 0) return window > zstdWindowMax
  return flags >= 0x80 && frame.length > 8 && frame.readUInt32LE(5) > 2 ** 25
}

/** An archive has no version, but each release of k3s names the tags of its images. */
function checkVersions(archives: ReadonlyMap<string, readonly string[]>, { k3s, say }: Target): void {
  const all = [...archives.values()].flat().filter((name) => name.startsWith('rancher/'))
  if (k3s === undefined || all.length === 0) return
  const wanted = imagesNamedBy(k3s.program)
  const repositoryOf = (name: string): string => name.replace(/:.*/, '')
  const isWanted = (name: string): boolean =>
    wanted.some((each) => each.startsWith(name) && !/^\.\d/.test(each.slice(name.length)))
  const absent = new Set(wanted.map((name) => repositoryOf(name)))
  for (const name of all) if (isWanted(name)) absent.delete(repositoryOf(name))
  for (const [path, names] of archives) {
    const others = names.filter((name) => absent.has(repositoryOf(name)))
    if (others.length === 0) continue
    const detail = `k3s ${k3s.version} needs other versions than its ${others.join(', ')}`
    // Any other archive may hold such an image for the site's own pods.
    if (basename(path).startsWith('k3s-airgap') || names.some((name) => name.includes('/mirrored-pause:')))
      throw new MusterError('ERR_IMAGE_AIRGAP', { path, detail })
    say(`warning: ${path}: ${detail}`)
  }
}
