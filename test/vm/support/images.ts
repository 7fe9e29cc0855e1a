import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { injectConfig } from '../../../src/os/image/inject.ts'
import { openMedia } from '../../../src/os/image/media.ts'
import { signingKey } from '../../../src/os/image/signing.ts'
import { testImageKey } from '../../support/image-key.ts'

// Images for the tests, with the contract double as k3s: two good ones, and newer ones that are bad in one way each.

/** Files laid over the root of an image, by path. */
type Tree = Readonly<Record<string, { readonly text: string; readonly mode: number }>>

interface Variant {
  readonly version: string
  readonly tree: Tree
  /** Signs it for Secure Boot. */
  readonly keys?: KeysName
  /** More flags of the build. */
  readonly more?: readonly string[]
}

/** `next` replaces `owner`. */
type KeysName = 'owner' | 'next' | 'stranger'

const script = (text: string): { text: string; mode: number } => ({
  text: `#!/bin/sh\n${text}\n`,
  mode: 0o755,
})
const file = (text: string): { text: string; mode: number } => ({ text, mode: 0o644 })

/**
 * Shortens the time-out of the health check: a test cannot wait ten minutes for each bad boot. It begins when the agent
 * can answer, however slow the machine is.
 */
const impatient: Tree = {
  'usr/lib/systemd/system/muster-health.service.d/impatient.conf': file(
    `[Service]
ExecStart=
ExecStart=/bin/sh -c 'until [ -S /run/muster/agent.sock ]; do sleep 2; done; exec /usr/bin/muster health --wait --bless --timeout 20'
`,
  ),
}

const variants = {
  /** Made from a base image. */
  a: { version: '1.0.0', tree: {}, more: ['--as-base'] },
  b: { version: '1.1.0', tree: {} },
  /** The first program exits at once, so the kernel panics. */
  panics: { version: '1.2.1', tree: { 'usr/lib/systemd/systemd': script('exit 1') } },
  /** The first program does nothing forever. Only the watchdog can end that. */
  hangs: {
    version: '1.2.2',
    tree: { 'usr/lib/systemd/systemd': script('echo "this image hangs" >/dev/console\nexec sleep 1000000') },
  },
  /** No link ever gets an address. */
  'no-network': {
    version: '1.2.3',
    tree: {
      'usr/lib/systemd/system/systemd-networkd.service': file('[Service]\nExecStart=/bin/sleep infinity\n'),
      ...impatient,
    },
  },
  'arm-a': { version: '1.0.0', tree: {}, more: ['--board', 'rpi4'] },
  'arm-b': { version: '1.1.0', tree: {}, more: ['--arch', 'arm64'] },
  'arm-panics': {
    version: '1.2.1',
    tree: { 'usr/lib/systemd/systemd': script('exit 1') },
    more: ['--arch', 'arm64'],
  },
  /** With an access point. */
  wifi: { version: '1.0.0', tree: {}, more: ['--wifi', '--packages', 'hostapd'] },
  signed: { version: '2.0.0', tree: {}, keys: 'owner' },
  drivers: {
    version: '2.0.0',
    tree: {},
    keys: 'owner',
    more: ['--with', 'gpu-intel,gpu-amd,nvidia,iscsi,nfs,zfs'],
  },
  'signed-next': { version: '2.1.0', tree: {}, keys: 'next' },
  'signed-panics': { version: '2.2.0', tree: { 'usr/lib/systemd/systemd': script('exit 1') }, keys: 'next' },
  'signed-by-stranger': { version: '2.3.0', tree: {}, keys: 'stranger' },
} as const satisfies Record<string, Variant>

export type VariantName = keyof typeof variants

export const variantNames = Object.keys(variants) as readonly VariantName[]

const top = fileURLToPath(new URL('../../..', import.meta.url))
const output = join(top, '.cache/image-test')

/** Version of an image. */
export function versionOf(name: VariantName): string {
  return variants[name].version
}

/** Directory of Secure Boot keys. Creates it the first time. */
export function keysOf(name: KeysName): string {
  const directory = join(output, `keys-${name}`)
  const flags = {
    owner: [],
    next: ['--replaces', join(output, 'keys-owner')],
    stranger: ['--microsoft', 'none'],
  }
  if (name === 'next') keysOf('owner')
  if (!existsSync(directory))
    execFileSync(process.execPath, ['src/cli/main.ts', 'image', 'keys', directory, ...flags[name]], {
      cwd: top,
    })
  return directory
}

/** Path of a variant's ISO. Builds it if the source has changed since the last build, in one process at a time. */
export function isoOf(name: VariantName): string {
  mkdirSync(output, { recursive: true })
  const lock = join(output, 'lock')
  while (!take(lock)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 250)
  try {
    return buildIso(name)
  } finally {
    rmSync(lock, { force: true })
  }
}

/** Tries to take the lock. Removes the lock of a dead process, so that the next try can succeed. */
function take(lock: string): boolean {
  try {
    writeFileSync(lock, String(process.pid), { flag: 'wx' })
    return true
  } catch {
    if (!isHeld(lock)) rmSync(lock, { force: true })
    return false
  }
}

function isHeld(lock: string): boolean {
  try {
    const owner = readFileSync(lock, 'utf8')
    return owner === '' || existsSync(`/proc/${owner}`)
  } catch {
    return false
  }
}

function buildIso(name: VariantName): string {
  const iso = join(output, name, 'muster.iso')
  const stamp = join(output, name, 'stamp')
  const wanted = `${sourceHash()} ${JSON.stringify(variants[name])}`
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) return iso
  const scratch = mkdtempSync(join(tmpdir(), 'muster-tree-'))
  try {
    for (const [path, { text, mode }] of Object.entries<{ text: string; mode: number }>(
      variants[name].tree,
    )) {
      mkdirSync(dirname(join(scratch, path)), { recursive: true })
      writeFileSync(join(scratch, path), text, { mode })
    }
    const { version, keys, more = [] }: Variant = variants[name]
    // An emulated machine needs no firmware, and microcode would double what its loader reads at each boot.
    const flags = [
      '--firmware',
      'none',
      '--image-version',
      version,
      '--k3s',
      'contract',
      '--tree',
      scratch,
      ...(keys === undefined ? [] : ['--secure-boot', keysOf(keys)]),
      ...more,
      ...['--signing-key', more.includes('--as-base') ? publisherKey() : testImageKey()],
      '--out',
      output,
    ]
    const started = performance.now()
    const built = spawnSync(process.execPath, ['src/cli/main.ts', 'image', 'build', ...flags], {
      cwd: top,
      encoding: 'utf8',
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    if (built.status !== 0) throw new Error(`image ${name} cannot be built:\n${built.stderr}`)
    process.stdout.write(`image ${name} built in ${((performance.now() - started) / 1_000).toFixed(1)} s\n`)
    rmSync(join(output, name), { recursive: true, force: true })
    mkdirSync(join(output, name))
    const made = more.includes('--as-base') ? ['muster.base'] : ['muster.iso', 'image']
    for (const each of made) renameSync(join(output, each), join(output, name, each))
    if (more.includes('--as-base')) finishBase(join(output, name))
    if (more.includes('--board'))
      renameSync(join(output, 'muster-rpi4.img'), join(output, name, 'muster-rpi4.img'))
    writeFileSync(stamp, wanted)
    return iso
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

function publisherKey(): string {
  const path = join(output, 'publisher.key')
  signingKey(path, true)
  return path
}

/** Makes the ISO of the base image in a directory, and unpacks its image beside it. */
function finishBase(directory: string): void {
  const flags = ['--base', 'muster.base', '--signing-key', testImageKey(), '--config', '-', '--out', '.']
  const options = { cwd: directory, input: '#cloud-config\nhostname: muster\n', stdio: 'pipe' } as const
  execFileSync(process.execPath, [join(top, 'src/cli/main.ts'), 'iso', ...flags], options)
  const media = openMedia(join(directory, 'muster.iso'))
  injectConfig(media.path, '')
  mkdirSync(join(directory, 'image'))
  for (const name of media.files.keys())
    if (!['config.yaml', 'netboot.efi'].includes(name))
      writeFileSync(join(directory, 'image', name), media.read(name))
}

let knownHash: string | undefined

/** Hash of everything that an image is built from, apart from Debian packages. */
function sourceHash(): string {
  if (knownHash !== undefined) return knownHash
  const hash = createHash('sha256')
  for (const folder of ['src', 'scripts', 'simulations/k3s-contract']) {
    const entries = readdirSync(join(top, folder), { recursive: true, withFileTypes: true })
    const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
    for (const path of paths.toSorted()) hash.update(path).update(readFileSync(path))
  }
  knownHash = hash.update(readFileSync(join(top, 'package-lock.json'))).digest('hex')
  return knownHash
}
