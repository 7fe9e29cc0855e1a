/** What UEFI firmware sends to find something to boot. */
export function discover(mac: string, vendor = 'PXEClient', architecture = 7, type = 1): Buffer {
  const fixed = Buffer.alloc(236)
  fixed.set([1, 1, 6, 0, 0xca, 0xfe, 0xf0, 0x0d])
  fixed.write(mac.replaceAll(':', ''), 28, 'hex')
  const name = Buffer.from(`${vendor}:Arch:${String(architecture).padStart(5, '0')}:UNDI:003001`)
  return Buffer.from([
    ...fixed,
    99,
    130,
    83,
    99,
    53,
    1,
    type,
    0,
    93,
    2,
    0,
    architecture,
    60,
    name.length,
    ...name,
    255,
  ])
}

export const tftpRead = (...fields: readonly string[]): Buffer =>
  Buffer.from(`\0\u0001${fields.join('\0')}\0`, 'latin1')
