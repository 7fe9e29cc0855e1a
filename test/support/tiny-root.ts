// Roots and container images of a few kilobytes, for tests of what reads them.
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { efiFiles } from '../../src/os/image/root/boot-parts.ts'
import {
  requiredFiles,
  requiredLibraries,
  requiredModules,
  requiredPrograms,
} from '../../src/os/image/root/contract.ts'
import { Root } from '../../src/os/image/root/root.ts'
import { applets, tools } from '../../src/os/image/distributions/debian-tools.ts'
import { type NewEntry, tarBytes, tarEnd } from '../../src/system/tar.ts'

type Entry = Parameters<typeof tarBytes>[0]

export function file(path: string, content: string | Buffer = '', mode = 0o644): NewEntry {
  return { path, kind: 'file', mode, content: Buffer.from(content) }
}

export function folder(path: string, mode = 0o755): NewEntry {
  return { path, kind: 'directory', mode }
}

export function symlink(path: string, target: string): NewEntry {
  return { path, kind: 'symlink', mode: 0o777, target }
}

export function hardLink(path: string, target: string): Entry {
  return { path, kind: 'link', mode: 0o644, target }
}

export function archive(...entries: readonly Entry[]): Buffer {
  return Buffer.concat([...entries.map((entry) => tarBytes(entry, 1)), tarEnd])
}

export function rootOf(entries: readonly NewEntry[]): Root {
  const root = new Root()
  for (const entry of entries) root.add(entry)
  return root
}

/** The header of a static program. 62 is x86-64, and 183 is arm64. */
export function elfHeader(machine = 62): Buffer {
  const header = Buffer.alloc(64)
  header.write('\x7FELF\x02', 'latin1')
  header.writeUInt16LE(machine, 18)
  return header
}

/** An EFI program with one empty section. */
export function efiProgram(machine = 0x8664): Buffer {
  const bytes = Buffer.alloc(1_024)
  bytes.write('MZ')
  bytes.writeUInt32LE(64, 60)
  bytes.write('PE', 64)
  bytes.writeUInt16LE(machine, 68)
  bytes.writeUInt16LE(1, 70)
  bytes.writeUInt16LE(240, 84)
  // The alignments in memory and in the file, and the size of the headers.
  for (const at of [120, 124, 148]) bytes.writeUInt32LE(1_024, at)
  // Where the section begins.
  bytes.writeUInt32LE(1_024, 348)
  return bytes
}

export const tinyModules = 'usr/lib/modules/6.12.0'

/** The least that keeps the contract. Nothing in it can run. */
export const tinyRoot: readonly NewEntry[] = [
  ...['bin', 'sbin', 'lib'].flatMap((name) => [folder(`usr/${name}`), symlink(name, `usr/${name}`)]),
  file('etc/passwd', 'root:x:0:0::/root:/bin/bash\nsshd:x:989:989::/:/usr/sbin/nologin\n'),
  file('etc/group'),
  file('usr/lib/os-release', 'ID=debian\nVERSION_ID="13"\n'),
  ...[
    ...requiredPrograms.map(([names]) => names),
    ...tools.flatMap(({ programs, feature }) => (feature || programs.startsWith('systemd') ? [] : programs)),
    'update-ca-certificates',
  ]
    .flatMap((names) => names.split(' '))
    .map((name) => file(`usr/bin/${name}`, elfHeader(), name === 'sudo' ? 0o4755 : 0o755)),
  file('etc/pam.d/sshd'),
  file('etc/ssh/sshd_config', 'Include /etc/ssh/sshd_config.d/*.conf\n'),
  file('etc/sudoers', '@includedir /etc/sudoers.d\n'),
  file('usr/lib/systemd/system/ssh.service'),
  symlink('etc/systemd/system/multi-user.target.wants/ssh.service', '/usr/lib/systemd/system/ssh.service'),
  file('usr/bin/busybox', Buffer.concat([elfHeader(), Buffer.from(`${applets.join('\0')}\0`)]), 0o755),
  ...requiredFiles.map(([path]) => file(path)),
  ...Object.values(efiFiles('x86_64')).map((path) => file(path, efiProgram())),
  ...requiredLibraries.map(([name, symbols]) => file(`usr/lib64/${name}`, `${symbols}\0`)),
  file(`${tinyModules}/vmlinuz`, efiProgram()),
  file(`${tinyModules}/modules.dep`),
  file(
    `${tinyModules}/modules.builtin`,
    Object.values(requiredModules)
      .join(' ')
      .split(' ')
      .map((name) => `kernel/${name}.ko\n`)
      .join(''),
  ),
]

export function digestOf(bytes: Buffer): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

/** The configuration of a container image with these uncompressed layers. */
export function imageConfig(layers: readonly Buffer[], architecture = 'amd64'): Buffer {
  const rootfs = { type: 'layers', diff_ids: layers.map((layer) => digestOf(layer)) }
  return Buffer.from(JSON.stringify({ os: 'linux', architecture, rootfs }))
}

/** Writes an OCI layout with an image for each tag. Returns the paths of all layers. */
export function writeLayout(
  directory: string,
  images: Readonly<Record<string, readonly Buffer[]>>,
  {
    architecture = 'amd64',
    compress = gzipSync,
  }: { readonly architecture?: string; readonly compress?: (layer: Buffer) => Buffer } = {},
): readonly string[] {
  const pathOf = (digest: string): string => join(directory, 'blobs', digest.replace(':', '/'))
  const blob = (bytes: Buffer): { digest: string; size: number } => {
    writeFileSync(pathOf(digestOf(bytes)), bytes)
    return { digest: digestOf(bytes), size: bytes.length }
  }
  mkdirSync(join(directory, 'blobs/sha256'), { recursive: true })
  const paths: string[] = []
  const manifests = Object.entries(images).map(([tag, plain]) => {
    const layers = plain.map((layer) => blob(compress(layer)))
    paths.push(...layers.map(({ digest }) => pathOf(digest)))
    const manifest = { schemaVersion: 2, config: blob(imageConfig(plain, architecture)), layers }
    return {
      ...blob(Buffer.from(JSON.stringify(manifest))),
      annotations: { 'org.opencontainers.image.ref.name': tag },
    }
  })
  writeFileSync(join(directory, 'oci-layout'), '{"imageLayoutVersion":"1.0.0"}')
  writeFileSync(join(directory, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests }))
  return paths
}
