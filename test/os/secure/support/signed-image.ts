import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import type { SecureBootKeys } from '../../../../src/os/image/secure-boot-keys.ts'
import { makeSecureBootKeys, readSecureBootKeys } from '../../../../src/os/image/secure-boot-keys.ts'
import { efiFiles } from '../../../../src/os/image/root/boot-parts.ts'
import { signedUki } from '../../../../src/os/image/stages/sign.ts'
import type { BootMode } from '../../../../src/os/image/stages/uki.ts'
import { commandLineOf, entryRelease, makeUki } from '../../../../src/os/image/stages/uki.ts'
import type { OpenImage } from '../../../../src/os/install/open-image.ts'
import { only } from '../../../../src/os/install/stages.ts'
import { signProgram } from '../../../../src/os/secure/authenticode.ts'
import { skipNote } from '../../../support/skip-note.ts'
import { type FakeImage, fakeImage, sha256, withManifest } from '../../install/support/fake-image.ts'

const missing = [
  ...['swtpm', 'tpm2', 'cryptsetup', 'busybox', 'sbverify'].filter(
    (tool) => spawnSync('which', [tool]).status !== 0,
  ),
  ...(existsSync(`/${efiFiles('x86_64').stub}`) ? [] : ['systemd-boot-efi']),
]

export const isSkipped: boolean = missing.length > 0
export const note: string = skipNote(missing.join(', '))

export async function newKeys(directory: string, replaces?: string): Promise<SecureBootKeys> {
  const microsoft = async () => ({ KEK: [], db: [] })
  await makeSecureBootKeys(directory, { name: 'test', microsoft, trusted: [], replaces })
  return readSecureBootKeys(directory)
}

/** A small image with this computer's real stub and boot loader. */
export interface SignedImage extends OpenImage {
  readonly keys: SecureBootKeys | undefined
  readonly entries: Readonly<Record<BootMode, Buffer>>
  readonly loader: Buffer
  readonly files: FakeImage['files']
}

export function signedImage(
  version: string,
  keys: SecureBootKeys | undefined,
  { canUnlock = true, words = [] }: { readonly canUnlock?: boolean; readonly words?: readonly string[] } = {},
): SignedImage {
  const { manifest, root } = fakeImage({ version })
  const entry = (mode: BootMode): Buffer => {
    const parts = {
      stub: readFileSync(`/${efiFiles('x86_64').stub}`),
      osRelease: entryRelease(mode, version),
      commandLine: commandLineOf(mode, manifest, words),
      kernel: Buffer.from(`kernel ${version}`),
      initrd: Buffer.from('initrd'),
    }
    return keys === undefined ? makeUki(parts) : signedUki(mode, parts, keys, canUnlock)
  }
  const entries = { installed: entry('installed'), recovery: entry('recovery'), live: entry('live') }
  const plain = readFileSync(`/${efiFiles('x86_64').loader}`)
  const loader = keys === undefined ? plain : signProgram(plain, keys.signer)
  const files = {
    'root.img': root,
    'installed.efi': entries.installed,
    'recovery.efi': entries.recovery,
    'loader.efi': loader,
  }
  const digests = Object.entries(files).map(([name, bytes]) => [
    name,
    { bytes: bytes.length, sha256: sha256(bytes) },
  ])
  return {
    name: version,
    manifest: { ...manifest, files: Object.fromEntries(digests) },
    signed: { bytes: new Uint8Array(), signature: new Uint8Array() },
    open: (file) => only(files[file])(),
    keys,
    entries,
    loader,
    files,
  }
}

export function asMedia({ manifest, files }: SignedImage): FakeImage {
  return withManifest({ manifest, files })
}
