import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { der, objectId, sequence, tags } from '../../secure/der.ts'
import { signDetached, type Signer } from '../../secure/signed-data.ts'
import { kernelsOf } from '../root/boot-parts.ts'
import { readModules } from '../root/module-files.ts'
import type { Root } from '../root/root.ts'
import { runProgram } from '../run.ts'

// Under Secure Boot, a kernel loads only signed modules. Those of Debian, Fedora and their relatives trust the firmware's
// `db` for that, so the key that signs the boot entries signs the modules too.

const magic = Buffer.from('~Module signature appended~\n')
/** The kernel's `struct module_signature`: the third byte says PKCS #7, and the last four hold the length. */
const trailerBytes = 12

/** Signs the modules that did not come with the kernel, and returns how many. Throws as `readModules` does. */
export async function signModules(root: Root, signer: Signer, work: string): Promise<number> {
  const kernel = kernelsOf(root)[0]!
  const paths = ['updates', 'extra']
    .flatMap((directory) => [...root.walk(`${kernel.modules}/${directory}`)])
    .filter(([path, { kind }]) => kind === 'file' && /\.ko(\.(xz|zst|gz))?$/.test(path))
    .map(([path]) => path.slice(kernel.modules.length + 1))
  for (const [path, module] of await readModules(root, kernel, paths, work)) {
    const content = await compressed(path, signedModule(module, signer), work)
    root.add({ path: `${kernel.modules}/${path}`, kind: 'file', mode: 0o644, content })
  }
  return paths.length
}

/** The module with this signature in place of any that it had. */
export function signedModule(module: Buffer, signer: Signer): Buffer {
  const end = module.length - magic.length
  const isSigned = end > trailerBytes && module.subarray(end).equals(magic)
  const bare = isSigned ? module.subarray(0, end - trailerBytes - module.readUInt32BE(end - 4)) : module
  const signature = sequence(objectId('1.2.840.113549.1.7.2'), der(tags.context, signDetached(bare, signer)))
  const trailer = Buffer.alloc(trailerBytes).fill(2, 2, 3)
  trailer.writeUInt32BE(signature.length, 8)
  return Buffer.concat([bare, signature, trailer, magic])
}

/** The lists of depmod name the file, so it keeps its format. */
async function compressed(path: string, module: Buffer, work: string): Promise<Buffer> {
  if (path.endsWith('.zst')) return zstdCompressSync(module)
  if (!path.endsWith('.xz')) return path.endsWith('.gz') ? gzipSync(module) : module
  const file = join(work, 'module')
  writeFileSync(file, module)
  // The kernel's own decoder knows no other check.
  await runProgram(['xz', '--force', '--threads=1', '--check=crc32', '--lzma2=preset=1,dict=1MiB', file])
  return readFileSync(`${file}.xz`)
}
