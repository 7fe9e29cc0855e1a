import { closeSync, openSync, rmSync, writeSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import { leaseOf, type VmNetworkMode } from './addresses.ts'
import { answerDhcp } from './dhcp.ts'
import { AddressTable } from './forwarding.ts'
import { FrameReader, frameBytesMin, frameHeaderBytes, withLength } from './frames.ts'
import { pcapHeader, pcapRecord } from './pcap.ts'

/** Loss or delay of frames from one port to another. Ports are given by the index of their machines. */
export interface LinkFault {
  readonly from: number
  readonly to: number
  /** Percentage of frames that are lost, 0 to 100. */
  readonly lossPercent: number
  /** Delay of the frames that are not lost. */
  readonly delayMs?: number
}

/** Numbers of frames at one port. */
export interface PortCounts {
  readonly received: number
  readonly sent: number
  /** Frames for this port that a fault lost. */
  readonly lost: number
  /** Frames that were not sent because the machine did not read them. */
  readonly overrun: number
  readonly isConnected: boolean
}

export interface SwitchOptions {
  readonly network: VmNetworkMode
  /** Returns numbers from 0 to 1, for faults that lose only a part of the frames. */
  readonly random?: () => number
  /** Milliseconds since 1970, for captures. */
  readonly now?: () => number
}

/** Bytes that may wait for a machine that does not read. Further frames for it are lost. A real port holds less. */
const backlogBytesMax = 4 * 1_024 * 1_024

interface Port {
  readonly name: string
  readonly index: number
  readonly path: string
  readonly server: Server
  socket: Socket | undefined
  capture: number | undefined
  received: number
  sent: number
  lost: number
  overrun: number
}

/**
 * An Ethernet switch whose ports are Unix sockets, to which QEMU connects with `-netdev stream`. It runs in one
 * process, and no frame leaves it. A machine that does not read loses its own frames and delays nobody else.
 */
export class VmSwitch {
  readonly #ports = new Map<string, Port>()
  readonly #table = new AddressTable()
  readonly #options: Required<SwitchOptions>
  #faults: readonly LinkFault[] = []

  constructor(options: SwitchOptions) {
    this.#options = { random: Math.random, now: Date.now, ...options }
  }

  /** Opens a port for one machine at a socket path. Does nothing if the port exists already. */
  async addPort(name: string, index: number, path: string): Promise<void> {
    if (this.#ports.has(name)) return
    const server = createServer((socket) => this.#connected(port, socket))
    const port: Port = {
      name,
      index,
      path,
      server,
      socket: undefined,
      capture: undefined,
      received: 0,
      sent: 0,
      lost: 0,
      overrun: 0,
    }
    rmSync(path, { force: true })
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen(path, resolve)
    })
    this.#ports.set(name, port)
  }

  /** Replaces all faults. */
  setFaults(faults: readonly LinkFault[]): void {
    this.#faults = faults
  }

  /** Captures all frames of a port in a file from now on; undefined stops the capture. Throws for an unknown port. */
  capture(name: string, path: string | undefined): void {
    const port = this.#portOf(name)
    if (port.capture !== undefined) closeSync(port.capture)
    port.capture = undefined
    if (path === undefined) return
    const file = openSync(path, 'w', 0o600)
    writeSync(file, pcapHeader())
    port.capture = file
  }

  counts(): Record<string, PortCounts> {
    return Object.fromEntries(
      [...this.#ports.values()].map(({ name, received, sent, lost, overrun, socket }) => [
        name,
        { received, sent, lost, overrun, isConnected: socket !== undefined },
      ]),
    )
  }

  async close(): Promise<void> {
    await Promise.all(
      [...this.#ports.values()].map(async (port) => {
        this.capture(port.name, undefined)
        port.socket?.destroy()
        await new Promise((resolve) => port.server.close(resolve))
        rmSync(port.path, { force: true })
      }),
    )
    this.#ports.clear()
  }

  #connected(port: Port, socket: Socket): void {
    // The machine was restarted. Its old connection is dead, even if it has not been closed yet.
    port.socket?.destroy()
    port.socket = socket
    const reader = new FrameReader()
    socket.on('data', (part: Buffer) => {
      try {
        for (const framed of reader.push(part)) this.#received(port, framed)
      } catch {
        // From here on, the stream cannot be split into frames any more.
        socket.destroy()
      }
    })
    // Machines are killed often in this lab. The `close` event that follows does the rest.
    socket.on('error', () => undefined)
    socket.on('close', () => {
      if (port.socket !== socket) return
      port.socket = undefined
      this.#table.forget(port.name)
    })
  }

  #received(port: Port, framed: Buffer): void {
    const frame = framed.subarray(frameHeaderBytes)
    if (frame.length < frameBytesMin) return
    port.received += 1
    this.#record(port, frame)
    const answer = this.#options.network === 'dhcp' ? answerDhcp(frame, leaseOf(port.index)) : undefined
    // The request is forwarded too: a boot server on another machine may have something to add.
    if (answer !== undefined) this.#send(port, withLength(answer))
    for (const name of this.#table.route(frame, port.name, this.#ports.keys())) {
      const to = this.#ports.get(name)
      if (to !== undefined) this.#pass(port, to, framed)
    }
  }

  #pass(from: Port, to: Port, framed: Buffer): void {
    const fault = this.#faults.find((each) => each.from === from.index && each.to === to.index)
    if (fault !== undefined && this.#options.random() * 100 < fault.lossPercent) {
      to.lost += 1
      return
    }
    const delayMs = fault?.delayMs ?? 0
    if (delayMs === 0) this.#send(to, framed)
    // Timers with the same delay fire in order, so the frames of a link stay in order.
    else setTimeout(() => this.#send(to, framed), delayMs)
  }

  #send(port: Port, framed: Buffer): void {
    const { socket } = port
    if (socket === undefined || socket.destroyed) return
    if (socket.writableLength > backlogBytesMax) {
      port.overrun += 1
      return
    }
    socket.write(framed)
    port.sent += 1
    this.#record(port, framed.subarray(frameHeaderBytes))
  }

  #record(port: Port, frame: Buffer): void {
    if (port.capture !== undefined) writeSync(port.capture, pcapRecord(frame, this.#options.now()))
  }

  #portOf(name: string): Port {
    const port = this.#ports.get(name)
    if (port === undefined) throw new Error(`there is no port ${name}`)
    return port
  }
}
