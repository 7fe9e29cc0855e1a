// Records for `test/vm/every-prefix.system.ts` what an emulated machine writes to its disk during an installation and an
// upgrade: `node scripts/record-disk.ts`. Needs root and QEMU, and without KVM a quarter of an hour.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { NbdServer } from '../test/vm/support/nbd.ts'
import { VolatileDisk } from '../test/vm/support/volatile-disk.ts'
import { isoOf } from '../test/vm/support/images.ts'
import { withVms } from '../test/vm/support/machines.ts'
import { packDisk, packedDiskPath } from '../test/vm/support/packed-disk.ts'
import { bootImage, DiskRecorder } from '../test/vm/support/recorded-disk.ts'
import { becomesGood, restart, upgrade } from '../test/vm/support/slots.ts'

const diskBytes = 8 * 2 ** 30
const directory = mkdtempSync(join(tmpdir(), 'muster-record-'))
const disk = new VolatileDisk(join(directory, 'disk.raw'), diskBytes, (event) => recorder.record(event))
const recorder = new DiskRecorder(disk)
const server = new NbdServer(join(directory, 'nbd.sock'), disk)
await server.listen()
try {
  const images = { a: bootImage('a'), b: bootImage('b') }
  await withVms({ name: 'record', nodes: 1, iso: isoOf('a'), start: false }, async (lab) => {
    const say = (what: string): void => void process.stdout.write(`${what}\n`)
    await lab.start('m1', { disk: server.url })
    await becomesGood(lab, 'm1', 'a', 2, 360)
    say('A is good')
    const { code, said } = await upgrade(lab, 'm1', 'b')
    if (code !== 0) throw new Error(said)
    say('B is in its slot')
    await restart(lab, 'm1')
    await becomesGood(lab, 'm1', 'b', 3, 360)
    say('B is good')
  })
  const packed = packDisk(await recorder.finish(images))
  mkdirSync(dirname(packedDiskPath), { recursive: true })
  writeFileSync(packedDiskPath, packed)
  process.stdout.write(`${packedDiskPath}: ${packed.length} bytes\n`)
} finally {
  await server.close()
  disk.close()
  rmSync(directory, { recursive: true })
}
