import { imageFiles, netbootFile } from '../../model/layout.ts'
import type { SharedPart } from '../../netboot/entry-recipes.ts'
import { encodeRecipes, recipeOf } from '../../netboot/entry-recipes.ts'
import type { networkInitrd } from './network-initrd.ts'
import type { BootMode, UkiParts } from './uki.ts'

/** Name of the live entry during a build. */
export const liveFile = 'live.efi'

/**
 * All boot entries of an image, by their file names.
 * @param make makes one, and signs it if the image is signed
 */
export function makeEntries(
  { kernel, initrd }: Pick<UkiParts, 'kernel' | 'initrd'>,
  network: ReturnType<typeof networkInitrd>,
  make: (mode: BootMode, parts?: Partial<UkiParts>) => Buffer,
  encode: typeof encodeRecipes = encodeRecipes,
): ReadonlyMap<string, Buffer> {
  // The kernel expects an uncompressed archive at a multiple of four bytes.
  const padding = Buffer.alloc(4 - (initrd.length % 4))
  const netboot = make('live', { initrd: Buffer.concat([initrd, padding, network.archive]) })
  const recovery = make('recovery')
  const shared: readonly SharedPart[] = [
    [{ section: '.linux' }, kernel],
    [{ section: '.initrd' }, initrd],
  ]
  const recipes = encode({
    [imageFiles.recovery]: recipeOf(recovery, shared),
    [netbootFile]: recipeOf(netboot, [...shared, ...network.shared]),
  })
  return new Map([
    [imageFiles.installed, make('installed', { recipes })],
    [imageFiles.recovery, recovery],
    [liveFile, make('live')],
    [netbootFile, netboot],
  ])
}
