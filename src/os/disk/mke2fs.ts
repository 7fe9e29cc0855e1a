/** The kernel's page size. ext4 cannot have larger blocks. */
const blockBytesMax = 4_096

/**
 * The command that makes an ext2, 3 or 4 without reserved blocks for root, on a disk with these logical sectors. The caller
 * chooses the `-E` options in `extended`, and appends the device.
 */
export function mke2fsCommand(
  type: 'ext4' | 'ext3' | 'ext2',
  label: string,
  sectorBytes: number,
  extended: string,
): string[] {
  // mke2fs gives a small file system blocks of 1024 bytes, which cannot be read on a disk with larger sectors.
  const blocks = sectorBytes > 512 ? ['-b', String(blockBytesMax)] : []
  return ['mke2fs', '-q', '-F', '-t', type, '-m', '0', ...blocks, '-L', label, '-E', extended]
}
