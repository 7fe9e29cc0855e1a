import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { distributionOf } from '../root/boot-parts.ts'
import type { Root } from '../root/root.ts'

/** A piece of software in an image. */
export interface Component {
  readonly name: string
  readonly version: string
  /** Its package URL, by which scanners look up vulnerabilities. */
  readonly purl: string
  /** An SPDX licence expression. */
  readonly licence?: string
}

function purlOf(
  path: string,
  version: string,
  qualifiers: Readonly<Record<string, string | undefined>> = {},
): string {
  const query = Object.entries(qualifiers).flatMap(([key, value]) =>
    value ? [`${key}=${encodeURIComponent(value)}`] : [],
  )
  const name = path
    .split('/')
    .map((part) => encodeURIComponent(part))
    .join('/')
  return `pkg:${name}@${encodeURIComponent(version)}${query.length === 0 ? '' : `?${query.join('&')}`}`
}

/** The packages in the database of dpkg or rpm; none if a root has neither. Uses the directory `work`. */
export async function rootComponents(root: Root, work: string): Promise<readonly Component[]> {
  const [id, distro] = namesOf(root)
  const status = root.read('var/lib/dpkg/status')
  // The packages whose modules a build has compiled are not installed.
  const compiled = root.read('usr/share/muster/compiled') ?? ''
  if (status !== undefined)
    return debianComponents(`${status.toString()}\n\n${compiled.toString()}`, id, distro)
  const database = (name: string): Buffer | undefined =>
    root.read(`usr/lib/sysimage/rpm/${name}`) ?? root.read(`var/lib/rpm/${name}`)
  const [sqlite, ndb] = [database('rpmdb.sqlite'), database('Packages.db')]
  try {
    const headers = sqlite ? await sqliteHeaders(sqlite, work) : ndb ? ndbHeaders(ndb) : []
    return headers
      .map((header) => rpmComponent(header, id, distro))
      .filter(({ name }) => name !== 'gpg-pubkey')
  } catch {
    // It is damaged.
    return []
  }
}

/** The packages of a Debian root that have one of these files. */
export function componentsWith(root: Root, paths: readonly string[]): readonly Component[] {
  const files = new Set<unknown>(paths.flatMap((path) => root.file(path) ?? []))
  const lists = 'var/lib/dpkg/info'
  const owners = root
    .list(lists)
    .filter((name) => name.endsWith('.list'))
    .filter((name) =>
      String(root.read(`${lists}/${name}`))
        .split('\n')
        .some((path) => files.has(root.file(path))),
    )
    .map((name) => name.replace(/(:.*)?\.list$/, ''))
  const all = debianComponents(root.read('var/lib/dpkg/status')?.toString() ?? '', ...namesOf(root))
  return all.filter(({ name }) => owners.includes(name))
}

function namesOf(root: Root): readonly [id: string, distro: string] {
  const { id, version } = distributionOf(root)
  return [id, version === '' ? id : `${id}-${version}`]
}

function debianComponents(status: string, id: string, distro: string): readonly Component[] {
  return status.split('\n\n').flatMap((stanza) => {
    const field = (name: string): string => new RegExp(`^${name}: (.*)$`, 'm').exec(stanza)?.[1] ?? ''
    if (!field('Status').endsWith(' installed')) return []
    const [name, version] = [field('Package'), field('Version')]
    // Security advisories name the source package.
    const upstream = field('Source').replace(/ \((.*)\)/, '@$1')
    return [
      {
        name,
        version,
        purl: purlOf(`deb/${id}/${name}`, version, { arch: field('Architecture'), distro, upstream }),
      },
    ]
  })
}

const rpmTags = {
  name: 1_000,
  version: 1_001,
  release: 1_002,
  epoch: 1_003,
  arch: 1_022,
  source: 1_044,
} as const

async function sqliteHeaders(content: Buffer, work: string): Promise<readonly Buffer[]> {
  const { DatabaseSync } = await import('node:sqlite')
  const path = join(work, 'rpmdb.sqlite')
  writeFileSync(path, content)
  using database = new DatabaseSync(path)
  return database
    .prepare('SELECT blob FROM Packages')
    .all()
    .map(({ blob }) => Buffer.from(blob as Uint8Array))
}

/**
 * rpm's own format, which SUSE uses. It counts in blocks of 16 bytes. After two blocks, its first pages have one for each
 * package: a mark, the package's number, and the block where it begins. There, one block with its length precedes its header.
 */
function ndbHeaders(file: Buffer): readonly Buffer[] {
  const headers: Buffer[] = []
  for (let slot = 32; slot < file.readUInt32LE(12) * 4_096; slot += 16) {
    const at = file.readUInt32LE(slot + 8) * 16
    if (at > 0) headers.push(file.subarray(at + 16, at + 16 + file.readUInt32LE(at + 12)))
  }
  return headers
}

function rpmComponent(header: Buffer, id: string, distro: string): Component {
  const field = (name: keyof typeof rpmTags): string => rpmField(header, rpmTags[name])
  const [name, epoch, version] = [field('name'), field('epoch'), `${field('version')}-${field('release')}`]
  const purl = purlOf(`rpm/${id}/${name}`, version, {
    arch: field('arch'),
    distro,
    epoch,
    upstream: field('source'),
  })
  return { name, version: epoch === '' ? version : `${epoch}:${version}`, purl }
}

/** An rpm header is a count, a size, entries of 16 bytes (tag, type, offset, count), and their data. */
function rpmField(header: Buffer, tag: number): string {
  const data = 8 + header.readUInt32BE(0) * 16
  for (let entry = 8; entry < data; entry += 16) {
    if (header.readUInt32BE(entry) !== tag) continue
    const at = data + header.readUInt32BE(entry + 8)
    const isNumber = header.readUInt32BE(entry + 4) === 4
    return isNumber ? String(header.readUInt32BE(at)) : header.toString('utf8', at, header.indexOf(0, at))
  }
  return ''
}

/** The npm package in a directory. The one that has Node counts as Node. */
export function npmComponent(directory: string): Component {
  const manifest = readFileSync(join(directory, 'package.json'), 'utf8')
  const { name, version, license } = JSON.parse(manifest) as {
    name: string
    version: string
    license?: unknown
  }
  const licence =
    typeof license === 'string' && /^\(?[\w.-]+( (AND|OR) [\w.-]+)*\)?$/.test(license)
      ? { licence: license }
      : {}
  if (name.startsWith('node-linux-'))
    return { name: 'node', version, purl: purlOf('generic/node', version), ...licence }
  return { name, version, purl: purlOf(`npm/${name}`, version), ...licence }
}

export function musterComponent(version: string): Component {
  return { name: 'muster', version, purl: purlOf('generic/muster', version), licence: 'Apache-2.0' }
}

export function k3sComponent(version: string): Component {
  return {
    name: 'k3s',
    version,
    purl: purlOf('golang/github.com/k3s-io/k3s', version),
    licence: 'Apache-2.0',
  }
}
