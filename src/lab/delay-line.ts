// A program: `delay-line.ts DEVICE DEVICE MILLISECONDS`. It creates two TAP devices, and copies frames between them late.
import { constants, openSync, readSync, writeSync } from 'node:fs'
import koffi from 'koffi'
import { MusterError } from '../errors/index.ts'

// linux/if_tun.h
const tunSetIff = 0x4004_54ca
const tapWithoutHeader = 0x1002

/** Frames on their way in one direction: 30 MB. More are lost, as on a full line. */
const framesMax = 20_000

const [left = '', right = ''] = process.argv.slice(2)
const delayMs = Number(process.argv[4])
const [one, other] = [openTap(left), openTap(right)]
copyLater(one, other)
copyLater(other, one)
process.stdout.write('forwarding\n')

function openTap(device: string): number {
  const descriptor = openSync('/dev/net/tun', constants.O_RDWR | constants.O_NONBLOCK)
  const request = Buffer.alloc(40)
  request.write(device, 0, 15, 'latin1')
  request.writeUInt16LE(tapWithoutHeader, 16)
  const ioctl = koffi.load(null).func('int ioctl(int descriptor, unsigned long request, void *argument)')
  if (ioctl(descriptor, tunSetIff, request) < 0)
    throw new MusterError('ERR_LAB_COMMAND', {
      command: `create ${device}`,
      detail: `errno ${koffi.errno()}`,
    })
  return descriptor
}

function copyLater(from: number, to: number): void {
  const buffer = Buffer.alloc(2_048)
  let waiting = 0
  const poll = koffi.node.poll(from, { readable: true }, () => {
    const frames: Buffer[] = []
    for (
      let size = attempt(() => readSync(from, buffer));
      size > 0;
      size = attempt(() => readSync(from, buffer))
    )
      if (waiting + frames.length < framesMax) frames.push(Buffer.from(buffer.subarray(0, size)))
    waiting += frames.length
    // Timers of one duration fire in the sequence in which they were set.
    setTimeout(() => {
      for (const frame of frames) attempt(() => writeSync(to, frame))
      waiting -= frames.length
    }, delayMs)
  })
  // The poll would end when its handle is collected.
  process.once('exit', () => poll.close())
}

/** The bytes moved; none if there was nothing to read, or the device is still down. */
function attempt(move: () => number): number {
  try {
    return move()
  } catch (error) {
    if (['EAGAIN', 'EIO'].includes((error as NodeJS.ErrnoException).code ?? '')) return 0
    throw error
  }
}
