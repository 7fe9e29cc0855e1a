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
  const { id, version } = distributionOf(root)
  const distro = version === '' ? id : `${id}-${version}`
  const status = root.read('var/lib/dpkg/status')
  if (status !== undefined) return debianComponents(status.toString(), id, distro)
  const database = root.read('usr/lib/sysimage/rpm/rpmdb.sqlite') ?? root.read('var/lib/rpm/rpmdb.sqlite')
  if (database === undefined) return []
  writeFileSync(join(work, 'rpmdb.sqlite'), database)
  return rpmComponents(join(work, 'rpmdb.sqlite'), id, distro)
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

/** None if the database is damaged. */
async function rpmComponents(path: string, id: string, distro: string): Promise<readonly Component[]> {
  const { DatabaseSync } = await import('node:sqlite')
  using database = new DatabaseSync(path)
  try {
    return database
      .prepare('SELECT blob FROM Packages')
      .all()
      .map(({ blob }) => {
        const field = (name: keyof typeof rpmTags): string =>
          rpmField(Buffer.from(blob as Uint8Array), rpmTags[name])
        const [name, epoch, version] = [
          field('name'),
          field('epoch'),
          `${field('version')}-${field('release')}`,
        ]
        const purl = purlOf(`rpm/${id}/${name}`, version, {
          arch: field('arch'),
          distro,
          epoch,
          upstream: field('source'),
        })
        return { name, version: epoch === '' ? version : `${epoch}:${version}`, purl }
      })
      .filter(({ name }) => name !== 'gpg-pubkey')
  } catch {
    return []
  }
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
