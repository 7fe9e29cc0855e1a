// Builds what installs muster on a machine without npm: a Debian package, and one executable with Node in it.
// Also builds two bases for `muster iso --base`, one with more drivers; words after another `--` are flags of `muster image build`.
//   npm run package [-- --only debian|executable|base|drivers] [--arch amd64|arm64] [--out DIR] [--level N] [-- FLAGS]
// `--level`: how hard the Debian package is compressed, 1 to 9.
// Another architecture needs its binutils, such as Debian's binutils-aarch64-linux-gnu.
import { mkdirSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { repository } from '../src/os/image/kit.ts'
import { architectureNamed } from '../src/system/architectures.ts'
import { scratchDirectory } from '../src/system/disposable.ts'
import { buildBase } from './package/base.ts'
import { buildDebianPackage } from './package/debian.ts'
import { buildExecutable } from './package/executable.ts'
import { baseForms } from './package/forms.ts'
import { buildParts } from './package/parts.ts'

const { values: flags, positionals: buildFlags } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: 'string', multiple: true, default: ['debian', 'executable', 'base', 'drivers'] },
    arch: { type: 'string', default: process.arch },
    out: { type: 'string', default: join(repository, '.cache/package') },
    level: { type: 'string', default: '6' },
  },
})

const output = resolve(flags.out)
const architecture = architectureNamed(flags.arch)
if (architecture === undefined) throw new Error(`--arch is amd64 or arm64, not ${flags.arch}`)
mkdirSync(output, { recursive: true })
if (flags.only.includes('executable') || flags.only.includes('debian')) {
  using work = scratchDirectory(join(tmpdir(), 'muster-package-'))
  const parts = await buildParts(architecture, work.path)
  if (flags.only.includes('executable')) report(await buildExecutable(parts, work.path, output))
  if (flags.only.includes('debian')) report(await buildDebianPackage(parts, work.path, output, flags.level))
}
for (const form of baseForms)
  if (flags.only.includes(form)) report(buildBase(form, architecture, output, buildFlags))

function report(path: string): void {
  process.stdout.write(`${path}\n`)
  process.stderr.write(`${(statSync(path).size / 1e6).toFixed(0)} MB\n`)
}
