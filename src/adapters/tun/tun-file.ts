import { closeSync, openSync } from 'node:fs'
import koffi from 'koffi'
import { offloadHeaderBytes } from '../../core/overlay/offload.ts'
import type { Joining } from '../../core/overlay/packet-joiner.ts'
import { PacketJoiner } from '../../core/overlay/packet-joiner.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { errnoName, isRetry, lastError, libc } from './libc.ts'
import type { NativeBytes } from './native-bytes.ts'
import { nativeBytes } from './native-bytes.ts'

// linux/if_tun.h and linux/if.h. The numbers are those of x86 and ARM; POWER and MIPS have other ones for ioctl.
const tunSetIff = 0x4004_54ca
const tunGetIff = 0x8004_54d2
const tunSetPersist = 0x4004_54cb
const tunSetOwner = 0x4004_54cc
const tunSetOffload = 0x4004_54d0
const tunSetOffloadHeaderBytes = 0x4004_54d8
const iffTun = 0x0001
const iffPersist = 0x0800
/** Packets without the four bytes of protocol information in front. */
const iffNoPacketInformation = 0x1000
/** Packets with an offload header in front. */
const iffOffload = 0x4000
/** Partial checksums, and joined TCP packets of IPv4 and IPv6, also such that say that the sender slows down. */
const offloads = 0x0f
/** Coalesced UDP packets. This only probes whether the kernel accepts them; it is never asked to deliver any. */
const udpOffloads = 0x60
const nameBytesMax = 15
const flagsOffset = 16
/** `struct ifreq`. */
const requestBytes = 40

/** What is handed over in one turn of the event loop, so that a flood does not starve the other direction. */
const readsPerTurnMax = 64
const bytesPerTurnMax = 1_024 * 1_024
const packetBytesMax = 65_536 + offloadHeaderBytes
/** A joined packet, and the one behind it. */
const trayBytes = 2 * packetBytesMax

/** libuv's poll on one descriptor. */
type PollHandle = ReturnType<typeof koffi.node.poll>

/** Callbacks of a TUN file. */
export interface TunEvents {
  /** A packet behind its offload header, together `size` bytes from the first byte on. Valid during the call only. */
  readonly onPacket: (input: NativeBytes, size: number) => void
  /** Everything that waited has been handed over, or as much as one turn may take. */
  readonly onDrained: () => void
  /** The device is gone or broken; the file is closed already. */
  readonly onLost: (detail: string) => void
}

/**
 * This process's end of a TUN device. It is read on the event loop, without a thread: libuv polls the descriptor.
 * (`net.Socket` refuses TUN descriptors, and a blocking read would hold a thread that cannot be stopped.)
 */
export class TunFile {
  readonly device: string
  /** The device was missing. */
  readonly isNew: boolean
  readonly #events: TunEvents
  /** Whether the kernel takes and gives partial checksums and joined packets. */
  readonly canOffload: boolean
  /** Packets for the kernel are made here; see `room`. */
  readonly tray: NativeBytes = nativeBytes(trayBytes)
  readonly #input = nativeBytes(packetBytesMax)
  readonly #joiner: PacketJoiner
  readonly #request = nativeBytes(requestBytes)
  #refused = 0
  #fd: number
  #poll: PollHandle | undefined

  /**
   * Attaches to the persistent device and makes it if it is missing. Throws ERR_OVERLAY_DEVICE.
   *
   * @param wantsOffload false: do without, as on a kernel that refuses it
   */
  constructor(device: string, events: TunEvents, wantsOffload = true) {
    this.device = device
    this.#events = events
    if (!/^[A-Za-z0-9_.-]+$/.test(device) || device.length > nameBytesMax)
      throw deviceError(device, 'it is not a valid interface name')
    try {
      this.#fd = openSync('/dev/net/tun', 'r+')
    } catch (cause) {
      throw deviceError(device, messageOf(cause), cause)
    }
    try {
      this.canOffload = wantsOffload && this.#attach(iffOffload)
      if (!this.canOffload && !this.#attach(0))
        throw deviceError(device, attachFailure(errnoName(lastError())))
      this.isNew = this.#makePersistent()
      this.#joiner = new PacketJoiner(this.tray.bytes, this.#joining(), (at, size) => this.#write(at, size))
      // libuv's status comes first; the declared types leave it out.
      const onPoll = (status: unknown): void => this.#drain(status === 0)
      this.#poll = koffi.node.poll(this.#fd, { readable: true, disconnect: true }, onPoll)
    } catch (error) {
      closeSync(this.#fd)
      throw error
    }
  }

  /** Where in `tray` the next packet, of at most so many bytes, is to be put. `write` it before you ask again. */
  room(size: number): number {
    return this.#joiner.room(size)
  }

  /** Gives the packet in the room to the kernel, with the next `flush` at the latest. False if it is malformed. */
  write(size: number, isPartial: boolean): boolean {
    return this.#joiner.add(size, isPartial)
  }

  /** Gives the kernel what waits. Returns how many packets it refused since the last flush, as the link was down. */
  flush(): number {
    this.#joiner.flush()
    const refused = this.#refused
    this.#refused = 0
    return refused
  }

  /** Hands over what waits already, without waiting for the event loop to say so. */
  drain(): void {
    if (this.#poll !== undefined) this.#drain(true)
  }

  /** Detaches from the device, which stays with its addresses. */
  close(): void {
    if (this.#poll === undefined) return
    // An earlier version of this program may attach next, and expects whole packets.
    libc().ioctl(this.#fd, tunSetOffload, 0)
    this.#poll.close()
    this.#poll = undefined
    closeSync(this.#fd)
    this.#fd = -1
  }

  /** Attaches with these flags; false if the kernel refuses. */
  #attach(flags: number): boolean {
    const { ioctl } = libc()
    this.#request.bytes.fill(0)
    this.#request.bytes.write(this.device, 'latin1')
    this.#request.bytes.writeUInt16LE(iffTun | iffNoPacketInformation | flags, flagsOffset)
    if (ioctl(this.#fd, tunSetIff, this.#request.address) < 0) return false
    const size = nativeBytes(4)
    size.bytes.writeInt32LE(offloadHeaderBytes)
    const canOffload =
      flags === iffOffload &&
      ioctl(this.#fd, tunSetOffloadHeaderBytes, size.address) === 0 &&
      ioctl(this.#fd, tunSetOffload, offloads) === 0
    // The device remembers what another process wanted.
    if (!canOffload) ioctl(this.#fd, tunSetOffload, 0)
    return canOffload || flags === 0
  }

  #joining(): Joining {
    if (!this.canOffload) return 'none'
    const { ioctl } = libc()
    const takesUdp = ioctl(this.#fd, tunSetOffload, offloads | udpOffloads) === 0
    ioctl(this.#fd, tunSetOffload, offloads)
    return takesUdp ? 'tcp-and-udp' : 'tcp'
  }

  /** Makes the device stay. Returns whether it is new. */
  #makePersistent(): boolean {
    const { ioctl } = libc()
    const { bytes, address } = this.#request
    // Every device that an agent or the boot has made before is persistent.
    const isNew =
      ioctl(this.#fd, tunGetIff, address) === 0 && (bytes.readUInt16LE(flagsOffset) & iffPersist) === 0
    // The addresses that k3s has bound to must survive a restart of the agent.
    if (ioctl(this.#fd, tunSetPersist, 1) < 0)
      throw deviceError(this.device, `it cannot be made persistent (${errnoName(lastError())})`)
    // Without an owner, anybody could attach to the device while the agent does not, and read the overlay's traffic.
    if (ioctl(this.#fd, tunSetOwner, process.getuid?.() ?? 0) < 0)
      throw deviceError(this.device, `cannot set its owner (${errnoName(lastError())})`)
    return isNew
  }

  /** @param isPolled false if the poll has failed and stopped, so that no further packet would be read */
  #drain(isPolled: boolean): void {
    const { read } = libc()
    const { bytes, address } = this.#input
    // Without offload, the header in front stays zero: nothing was left to do.
    const headerBytes = this.canOffload ? 0 : offloadHeaderBytes
    if (!this.canOffload) bytes.fill(0, 0, offloadHeaderBytes)
    let taken = 0
    for (let count = 0; count < readsPerTurnMax && taken < bytesPerTurnMax; count++) {
      const size = read(this.#fd, address + headerBytes, packetBytesMax - headerBytes)
      if (size <= 0) {
        const errno = lastError()
        if (size < 0 && isRetry(errno) && isPolled) break
        this.close()
        this.#events.onLost(size === 0 ? 'end of file' : errnoName(errno))
        return
      }
      taken += size
      this.#events.onPacket(this.#input, headerBytes + size)
      // A single packet must not wait for the read that finds no other.
      if (count === 0) this.#events.onDrained()
      if (this.#poll === undefined) return
    }
    this.#events.onDrained()
  }

  /** Writes a packet with its offload header. */
  #write(at: number, size: number): void {
    const skipped = this.canOffload ? 0 : offloadHeaderBytes
    const wanted = size - skipped
    const isWritten =
      this.#poll !== undefined && libc().write(this.#fd, this.tray.address + at + skipped, wanted) === wanted
    if (!isWritten) this.#refused++
  }
}

function deviceError(device: string, detail: string, cause?: unknown): MusterError {
  return new MusterError('ERR_OVERLAY_DEVICE', { device, detail }, cause === undefined ? {} : { cause })
}

function attachFailure(errno: string): string {
  if (errno === 'EPERM') return 'permission denied (EPERM)'
  if (errno === 'EBUSY') return 'another program has it open (EBUSY)'
  if (errno === 'EINVAL') return 'an interface of another type already has this name (EINVAL)'
  return errno
}
