// Writes what an image needs of this checkout (src/os/image/kit.ts) into a directory: `node scripts/image-kit.ts DIR`.
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { zstdCompressSync } from 'node:zlib'
import { filesBelow, moduleFiles, nativeFiles } from '../src/os/image/agent-files.ts'
import { type ImageKit, kitFile, repository } from '../src/os/image/kit.ts'
import { nativeNames, type NativePackages, type Pins } from '../src/os/image/native-packages.ts'
import { npmComponent } from '../src/os/image/sbom/components.ts'
import { allArchitectures } from '../src/system/architectures.ts'
import { scratchDirectory } from '../src/system/disposable.ts'
import { bundleCommand, bundledText, precompileSource } from './bundle-command.ts'
import { noticesFile, noticesOf } from './package/notices.ts'

if (import.meta.main) await writeKit(process.argv[2] ?? '.')

export async function writeKit(directory: string, native?: NativePackages): Promise<ImageKit> {
  using program = scratchDirectory(join(tmpdir(), 'muster-kit-'))
  const bundled = await bundleCommand(join(program.path, 'muster.js'), [], { hasBytecode: false })
  writeFileSync(join(program.path, 'package.json'), '{"type":"module"}\n')
  const koffi = join(repository, 'node_modules/koffi')
  writeFileSync(join(program.path, noticesFile), noticesOf([...bundled, koffi]))
  const kit: ImageKit = {
    files: { ...filesBelow(program.path), ...moduleFiles('koffi', koffi) },
    components: [...bundled, koffi].map(npmComponent),
    pins: lockedPins(),
    ...(native && { native: nativeFiles(native) }),
    precompile: await bundledText(precompileSource),
    epochSeconds: commitSeconds(),
  }
  writeFileSync(join(directory, kitFile), zstdCompressSync(JSON.stringify(kit)))
  return kit
}

export function lockedPins(): Pins {
  const lock = JSON.parse(readFileSync(join(repository, 'package-lock.json'), 'utf8')) as { packages: Pins }
  return Object.fromEntries(
    allArchitectures.flatMap(nativeNames).map((name) => {
      const { version, integrity } = lock.packages[`node_modules/${name}`]!
      return [name, { version, integrity }]
    }),
  )
}

function commitSeconds(): number {
  // root may build another user's checkout, which git refuses otherwise.
  const trust = ['-c', `safe.directory=${repository}`]
  const log = ['-C', repository, 'log', '-1', '--format=%ct']
  const { stdout } = spawnSync('git', [...trust, ...log], { encoding: 'utf8' })
  // Without git, `stdout` is null.
  return Number((stdout as string | null)?.trim()) || 1_735_689_600
}
