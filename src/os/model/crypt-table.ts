import { volumeSectorBytes } from './layout.ts'

/** The dm-crypt table of an encrypted volume, for `dmsetup create`. The initrd has the same table. */
export function cryptTable(
  device: string,
  { offset, bytes }: { readonly offset: number; readonly bytes: number },
  hexKey: string,
): string {
  const options = `2 sector_size:${volumeSectorBytes} allow_discards`
  return `0 ${bytes / 512} crypt aes-xts-plain64 ${hexKey} 0 ${device} ${offset / 512} ${options}\n`
}
