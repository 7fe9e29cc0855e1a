// The first code of the single executable. It gives Node the programs that the file carries, and starts one of them: the
// contract double for `muster k3s-contract …`, which the labs call, and a script for `muster -e SCRIPT …`, by which others
// reach the agent of a machine that has no other Node (src/client/ssh/scripts.ts).
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import { homedir, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { getAsset, getRawAsset } from 'node:sea'
import { pathToFileURL } from 'node:url'
import { doubleArgument } from '../../src/lab/programs.ts'
import { partLoader } from '../program/load-parts.ts'
import { firstPart, openParts } from '../program/parts-file.ts'

/** Address of the files in this one. */
const inside = pathToFileURL(`${process.execPath}/`).href

registerHooks({
  resolve: (specifier, context, next) => {
    if (specifier === 'koffi') return { url: unpackedNative(), shortCircuit: true }
    return specifier.startsWith(inside) ? { url: specifier, shortCircuit: true } : next(specifier, context)
  },
  load: (url, context, next) =>
    url.startsWith(inside)
      ? { format: 'module', source: getAsset(url.slice(inside.length), 'utf8'), shortCircuit: true }
      : next(url, context),
})

const [node = '', , first, script = '', ...rest] = process.argv
if (first === '-e') {
  process.argv = [node, ...rest]
  // oxlint-disable-next-line no-implied-eval, no-new-func -- what `node -e` does.
  new Function('require', script)(createRequire(process.execPath))
} else if (first === doubleArgument) {
  process.argv.splice(2, 1)
  void import(`${inside}k3s-contract.js`)
} else {
  const bytes = getRawAsset('muster.parts')
  const parts = openParts((offset, length) => Buffer.from(bytes, offset, length))
  partLoader(parts, join(process.execPath, 'muster.js'))(`./${firstPart}`)
}

/** Address of the native module in a file, since the system loads it from there only. The file is gone soon. */
function unpackedNative(): string {
  let refused: unknown
  // Some systems let no program run from their temporary directory.
  for (const place of [tmpdir(), dirname(process.execPath), homedir(), '/run']) {
    let directory: string | undefined
    try {
      directory = mkdtempSync(join(place, '.muster-'))
      const file = join(directory, 'koffi.node')
      writeFileSync(file, Buffer.from(getRawAsset('koffi.node')))
      process.dlopen({ exports: {} }, file)
      const used = directory
      setImmediate(() => rmSync(used, { recursive: true, force: true }))
      return pathToFileURL(file).href
    } catch (error) {
      refused ??= error
      if (directory !== undefined) rmSync(directory, { recursive: true, force: true })
    }
  }
  throw refused
}
