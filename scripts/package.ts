// Builds what installs muster on a machine without npm: a Debian package, and one executable with Node in it.
//   npm run package [-- --only debian|executable] [--arch amd64|arm64] [--out DIR] [--level N]
// `--level`: how hard the Debian package is compressed, 1 to 9.
// Another architecture needs its binutils, such as Debian's binutils-aarch64-linux-gnu.
import { mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { bundleDouble } from '../simulations/k3s-contract/bundle.ts'
import { repository, strippedNode } from '../src/os/image/agent-files.ts'
import { version } from '../src/version.ts'
import { bundleCommand } from './bundle-command.ts'
import { buildDebianPackage } from './package/debian.ts'
import { buildExecutable } from './package/executable.ts'
import { architectureNamed } from '../src/system/architectures.ts'
import { nativePackages } from '../src/os/image/native-packages.ts'

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: ['debian', 'executable'] },
    arch: { type: 'string', default: process.arch },
    out: { type: 'string', default: join(repository, '.cache/package') },
    level: { type: 'string', default: '6' },
  },
})

const output = resolve(flags.out)
const architecture = architectureNamed(flags.arch)
if (architecture === undefined) throw new Error(`--arch is amd64 or arm64, not ${flags.arch}`)
const native = await nativePackages(repository, architecture)
const work = mkdtempSync(join(tmpdir(), 'muster-package-'))
try {
  mkdirSync(output, { recursive: true })
  const parts = {
    version,
    architecture,
    native,
    node: await strippedNode(join(repository, '.cache/image'), join(native.node, 'bin/node'), architecture),
    command: join(work, 'muster.js'),
    double: join(work, 'k3s-contract.js'),
  }
  await bundleCommand(parts.command)
  await bundleDouble(parts.double)
  if (flags.only.includes('executable')) report(await buildExecutable(parts, work, output))
  if (flags.only.includes('debian')) report(await buildDebianPackage(parts, work, output, flags.level))
} finally {
  rmSync(work, { recursive: true, force: true })
}

function report(path: string): void {
  process.stdout.write(`${path}\n`)
  process.stderr.write(`${(statSync(path).size / 1e6).toFixed(0)} MB\n`)
}
