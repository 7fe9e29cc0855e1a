import { copyFileSync, renameSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { runProgram } from '../../src/os/image/run.ts'
import { fileOf } from './forms.ts'
import type { Parts } from './parts.ts'
import { seaFuse } from '../../src/os/image/agent-files.ts'
import { kitFile } from '../../src/os/image/kit.ts'
import { partsFileOf } from '../program/parts-file.ts'

/** Puts Node and all programs into one executable file, with its notices and SBOM beside it. Returns its path. */
export async function buildExecutable(parts: Parts, work: string, output: string): Promise<string> {
  const start = join(work, 'start.cjs')
  await build({
    input: fileURLToPath(new URL('executable-start.ts', import.meta.url)),
    platform: 'node',
    output: { file: start, format: 'cjs', codeSplitting: false },
  })
  const abi = parts.native.platform.replace('-', '_')
  const native = join(parts.native.koffi, abi, 'koffi.node')
  const [plan, blob, program] = ['sea.json', 'sea.blob', 'muster'].map((name) => join(work, name)) as [
    string,
    string,
    string,
  ]
  const assets = {
    'muster.parts': partsFileOf(parts.command),
    'k3s-contract.js': parts.double,
    'koffi.node': native,
    [kitFile]: join(work, kitFile),
  }
  writeFileSync(
    plan,
    JSON.stringify({ main: basename(start), output: blob, disableExperimentalSEAWarning: true, assets }),
  )
  // The executable records the path of its first script, which must not differ between builds.
  await runProgram(['env', '--chdir', work, process.execPath, '--experimental-sea-config', plan])
  copyFileSync(parts.node, program)
  const inject = createRequire(import.meta.url).resolve('postject/dist/cli.js')
  await runProgram([process.execPath, inject, program, 'NODE_SEA_BLOB', blob, '--sentinel-fuse', seaFuse])
  const path = join(output, fileOf('executable', parts.architecture))
  // On the same file system, so that a file that has its name is complete.
  copyFileSync(program, `${path}.part`)
  renameSync(`${path}.part`, path)
  writeFileSync(`${path}.notices.txt`, parts.notices)
  writeFileSync(`${path}.spdx.json`, parts.sbom)
  return path
}
