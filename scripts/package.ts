// Builds what installs muster on a machine without npm: a Debian package, and one executable with Node in it.
// Also builds two bases for `muster iso --base`, one with more drivers; words after another `--` are flags of `muster image build`.
//   npm run package [-- --only debian|executable|base|drivers] [--arch amd64|arm64] [--out DIR] [--level N] [-- FLAGS]
// `--level`: how hard the Debian package is compressed, 1 to 9.
// Another architecture needs its binutils, such as Debian's binutils-aarch64-linux-gnu.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { bundleDouble } from '../simulations/k3s-contract/bundle.ts'
import { strippedNode } from '../src/os/image/agent-files.ts'
import { version } from '../src/version.ts'
import { bundleCommand } from './bundle-command.ts'
import { buildDebianPackage } from './package/debian.ts'
import { buildExecutable } from './package/executable.ts'
import { architectureNamed, architectures } from '../src/system/architectures.ts'
import { nativePackages } from '../src/os/image/native-packages.ts'
import { baseFile } from '../src/os/image/base/header.ts'
import { headerOfFile } from '../src/os/image/base/registry.ts'
import { imageCache, repository } from '../src/os/image/kit.ts'
import { lockedPins, writeKit } from './image-kit.ts'

const { values: flags, positionals: buildFlags } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: 'string', multiple: true, default: ['debian', 'executable', 'base', 'drivers'] },
    arch: { type: 'string', default: process.arch },
    out: { type: 'string', default: join(repository, '.cache/package') },
    level: { type: 'string', default: '6' },
  },
})

const driversOf = { x86_64: 'gpu-intel,gpu-amd,iscsi,nfs', aarch64: 'gpu-amd,iscsi,nfs' }

const output = resolve(flags.out)
const architecture = architectureNamed(flags.arch)
if (architecture === undefined) throw new Error(`--arch is amd64 or arm64, not ${flags.arch}`)
const native = await nativePackages(lockedPins(), imageCache, architecture)
const work = mkdtempSync(join(tmpdir(), 'muster-package-'))
try {
  mkdirSync(output, { recursive: true })
  const parts = {
    version,
    architecture,
    native,
    node: await strippedNode(imageCache, join(native.node, 'bin/node'), architecture),
    kit: await writeKit(work, native),
    command: join(work, 'muster.js'),
    double: join(work, 'k3s-contract.js'),
  }
  await bundleCommand(parts.command)
  await bundleDouble(parts.double)
  if (flags.only.includes('executable')) report(await buildExecutable(parts, work, output))
  if (flags.only.includes('debian')) report(await buildDebianPackage(parts, work, output, flags.level))
  if (flags.only.includes('base')) report(buildBase(architectures[architecture].name))
  if (flags.only.includes('drivers'))
    report(buildBase(architectures[architecture].name, '-drivers', ['--with', driversOf[architecture]]))
} finally {
  rmSync(work, { recursive: true, force: true })
}

/** Writes the publisher's public key beside it. */
function buildBase(arch: string, suffix = '', more: readonly string[] = []): string {
  const words = ['image', 'build', '--as-base', '--arch', arch, '--out', output, ...more, ...buildFlags]
  const { status } = spawnSync(process.execPath, [join(repository, 'src/cli/main.ts'), ...words], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  if (status !== 0) throw new Error('the base image could not be built')
  const header = headerOfFile(join(output, baseFile))!
  const path = join(output, `muster-${header.version}-${arch}${suffix}.base`)
  renameSync(join(output, baseFile), path)
  writeFileSync(
    join(output, 'muster-base.pub'),
    `-----BEGIN PUBLIC KEY-----\n${header.publisher}\n-----END PUBLIC KEY-----\n`,
  )
  return path
}

function report(path: string): void {
  process.stdout.write(`${path}\n`)
  process.stderr.write(`${(statSync(path).size / 1e6).toFixed(0)} MB\n`)
}
