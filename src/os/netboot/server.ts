import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { pipeline } from 'node:stream/promises'
import type { NetbootMachine, NetbootTerms } from '../../api/netboot-resources.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import { isCode } from '../../system/files.ts'
import { netbootFile } from '../model/layout.ts'
import type { BootImage } from './boot-image.ts'
import { netbootPort } from './dhcp-lines.ts'
import type { Lan } from './lan.ts'
import { bootReply, readBootRequest } from './proxy-dhcp.ts'
import { appsRoute, configRoute, sealApps, sealConfig } from './sealed-config.ts'
import { respondWith } from './send-file.ts'
import { dataPacket, notFoundPacket, readRequest, sendFile } from './tftp.ts'
import { BootWindow, readMacs } from './window.ts'

// A network boot, in the order of this file:
//
//   firmware   asks by DHCP what to boot, and loads netboot.efi by TFTP or HTTP
//   initrd     asks the link for this server, and says whether the machine is installed; downloads the image
//   image      fetches the configuration, which takes one place of the window, and then the applications

export interface BootServerInit {
  readonly lan: Lan
  readonly image: BootImage
  readonly config: string
  /** Reads the applications of the ISO. */
  readonly apps?: (() => AsyncIterable<Uint8Array>) | undefined
  readonly terms: NetbootTerms
  /** Addresses that get no configuration. Requests of pods come from those of their nodes. */
  readonly barred: readonly string[]
  readonly onListening: () => void
  readonly onMachine: (machine: NetbootMachine) => void
}

const ports = { dhcp: 67, dhcpClient: 68, tftp: 69, pxe: 4_011 }
/** Of TFTP, and of HTTP. */
const transfersMax = 128
const idleMsMax = 120_000
/** The last machine may have to ask for its configuration or the applications again. */
const lingerMs = 10_000

/** Serves until the window closes or the signal aborts, and returns why it ended. Throws ERR_NETBOOT. */
export async function serveBoot(init: BootServerInit, signal: AbortSignal): Promise<string> {
  const { promise: ended, resolve: end } = Promise.withResolvers<string>()
  const timers: NodeJS.Timeout[] = []
  const linger = (): void =>
    void timers.push(
      setTimeout(() => (server.isSendingApps() ? linger() : end('all its machines were served')), lingerMs),
    )
  const window = new BootWindow(init.terms, (machine) => {
    init.onMachine(machine)
    if (machine.state === 'served' && window.isFull) linger()
  })
  const server = new BootServer(init, window)
  try {
    await server.listen()
    timers.push(setTimeout(end, init.terms.seconds * 1_000, 'its time is over'))
    init.onListening()
    signal.addEventListener('abort', () => end('it was stopped'))
    return signal.aborted ? 'it was stopped' : await ended
  } finally {
    for (const timer of timers) clearTimeout(timer)
    server.close()
  }
}

type OnPacket = (packet: Buffer, from: RemoteInfo, socket: Socket) => void

class BootServer {
  readonly #init: BootServerInit
  readonly #window: BootWindow
  readonly #url: string
  readonly #http: Server
  readonly #sockets = new Set<Socket>()
  /** By the client's address. Each has one at a time. */
  readonly #transfers = new Map<string, { readonly port: number; readonly socket: Socket }>()
  readonly #apps = { running: 0, endedAt: Number.NEGATIVE_INFINITY }

  constructor(init: BootServerInit, window: BootWindow) {
    this.#init = init
    this.#window = window
    this.#url = `http://${init.lan.address}:${netbootPort}`
    this.#http = createServer({ keepAliveTimeout: idleMsMax }, (request, response) => {
      this.#respond(request, response).catch(() => response.destroy())
    })
      .setTimeout(idleMsMax)
      .on('connection', (socket) => void (this.#init.lan.has(socket.remoteAddress ?? '') || socket.destroy()))
    this.#http.maxConnections = transfersMax
  }

  async listen(): Promise<void> {
    const { address } = this.#init.lan
    await listening(netbootPort, this.#http.listen(netbootPort, address))
    // Only a socket without an address receives broadcasts, and only one with an address sends them on the right link.
    const sender = await this.#bind(ports.dhcp, address, () => undefined)
    sender.setBroadcast(true)
    await this.#bind(ports.dhcp, '0.0.0.0', (packet) => {
      const reply = this.#bootReply(packet, 'discover')
      if (reply) sender.send(reply, ports.dhcpClient, '255.255.255.255')
    })
    await this.#bind(ports.pxe, address, (packet, from, socket) => {
      const reply = this.#bootReply(packet, 'request')
      if (reply) socket.send(reply, from.port, from.address)
    })
    await this.#bind(ports.tftp, address, this.#onTftp)
    await this.#bind(netbootPort, '0.0.0.0', this.#onSearch)
  }

  /** Also shortly afterwards, since a machine whose download has failed asks again. */
  isSendingApps(): boolean {
    return this.#apps.running > 0 || performance.now() - this.#apps.endedAt < lingerMs / 2
  }

  close(): void {
    for (const socket of this.#sockets) this.#closeSocket(socket)
    this.#http.close().closeAllConnections()
  }

  #bootReply(packet: Buffer, expected: 'discover' | 'request'): Buffer | undefined {
    const request = readBootRequest(packet)
    if (request?.type !== expected || !this.#window.mayBoot(request.mac)) return undefined
    const { mac, protocol, architecture = 'BIOS or 32-bit UEFI' } = request
    const wanted = this.#init.image.manifest.architecture
    if (architecture !== wanted) {
      this.#window.report(
        mac,
        'ignored',
        `it boots as ${architecture}, and the image is for UEFI on ${wanted}`,
      )
      return undefined
    }
    this.#window.report(mac, 'booting', `was offered the installer by ${protocol}`)
    return bootReply(
      request,
      this.#init.lan.address,
      protocol === 'PXE' ? netbootFile : `${this.#url}/${netbootFile}`,
    )
  }

  readonly #onTftp: OnPacket = (packet, { address, port }, listener) => {
    const request = readRequest(packet)
    const running = this.#transfers.get(address)
    if (request === undefined || running?.port === port) return
    if (request.file !== netbootFile || !this.#mayBoot(address))
      return listener.send(notFoundPacket('no such file'), port, address)
    if (running) this.#closeSocket(running.socket)
    else if (this.#transfers.size >= transfersMax) return
    const socket = this.#newSocket()
    this.#transfers.set(address, { port, socket })
    const transfer = async (): Promise<void> => {
      await once(socket.bind(0, this.#init.lan.address), 'listening')
      socket.connect(port, address)
      await once(socket, 'connect')
      if (await sendFile(socket, request, this.#init.image.installer)) this.#noteBoot(address)
    }
    const end = (): void => {
      if (this.#transfers.get(address)?.socket === socket) this.#transfers.delete(address)
      this.#closeSocket(socket)
    }
    transfer().then(end, end)
  }

  /** A TFTP request for `IMAGE-ID/new|installed/MACS`. A refusal is silent, because another server may accept. */
  readonly #onSearch: OnPacket = (packet, { address, port }, socket) => {
    const [imageId, kind, list = ''] = readRequest(packet)?.file.split('/') ?? []
    const macs = readMacs(list)
    if (macs === undefined) return
    if (kind === 'installed') this.#window.noteInstalled(macs)
    else if (imageId !== this.#init.image.manifest.imageId || this.#window.refusal(macs) !== undefined) return
    const answer = `${this.#url} ${this.#window.isNamed(macs) ? 'named' : 'any'}\n`
    socket.send(dataPacket(1, Buffer.from(answer)), port, address)
  }

  async #respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', this.#url)
    const address = request.socket.remoteAddress ?? ''
    const { files, installer } = this.#init.image
    const file = files.get(pathname.slice(1))
    if (request.method === 'POST' && pathname === configRoute)
      return this.#sendConfig(searchParams, address, response)
    if (request.method === 'POST' && pathname === appsRoute)
      return this.#sendApps(searchParams.get('recipient') ?? '', address, response)
    if (file !== undefined) return respondWith(response, file, 'application/octet-stream')
    if (pathname !== `/${netbootFile}` || !this.#mayBoot(address)) return void response.writeHead(404).end()
    await respondWith(response, installer, 'application/efi')
    if (request.method === 'GET') this.#noteBoot(address)
  }

  async #sendConfig(query: URLSearchParams, address: string, response: ServerResponse): Promise<void> {
    const { config, lan, barred } = this.#init
    const refuse = (status: number, reason: string): void => void response.writeHead(status).end(reason)
    if (barred.includes(address)) return refuse(403, `${address} is the address of a node`)
    const [macs, recipient] = [readMacs(query.get('macs') ?? ''), query.get('recipient') ?? '']
    const sealed = macs && (await sealConfig(config, recipient))
    if (macs === undefined || sealed === undefined) return refuse(400, 'the request is malformed')
    const actual = lan.macOf(address)
    if (actual !== undefined && !macs.includes(actual)) return refuse(403, `the request came from ${actual}`)
    const refusal = this.#window.claim(macs, recipient, address)
    return refusal === undefined ? void response.end(sealed) : refuse(403, refusal)
  }

  async #sendApps(recipient: string, address: string, response: ServerResponse): Promise<void> {
    const { apps, lan } = this.#init
    if (apps === undefined) return void response.writeHead(404).end()
    if (!this.#window.hasServed(recipient, address))
      return void response.writeHead(403).end('it has not got the configuration')
    const report = (detail: string): void =>
      this.#init.onMachine({ mac: lan.macOf(address) ?? address, state: 'served', detail })
    this.#apps.running++
    try {
      await pipeline(await sealApps(apps(), recipient), response)
      report('got the applications')
    } catch (error) {
      report(`has not got the applications: ${errorText(error)}`)
      throw error
    } finally {
      this.#apps.running--
      this.#apps.endedAt = performance.now()
    }
  }

  /** For firmware that the network's own DHCP server has sent here. */
  #mayBoot(address: string): boolean {
    const mac = this.#init.lan.macOf(address)
    return mac === undefined ? !this.#window.isFull : this.#window.mayBoot(mac)
  }

  #noteBoot(address: string): void {
    const mac = this.#init.lan.macOf(address)
    if (mac !== undefined) this.#window.noteBoot(mac)
  }

  async #bind(port: number, address: string, onPacket: OnPacket): Promise<Socket> {
    // A DHCP server on this machine, such as that of libvirt, gets the same broadcasts.
    const socket = this.#newSocket(port === ports.dhcp)
    socket.on('message', (packet, from) => {
      if (port === ports.dhcp || (from.port !== 0 && this.#init.lan.has(from.address)))
        onPacket(packet, from, socket)
    })
    await listening(port, socket.bind(port, address))
    return socket
  }

  /** A packet that cannot be sent is a lost one: the client asks again. */
  #newSocket(reuseAddr = false): Socket {
    const socket = createSocket({ type: 'udp4', reuseAddr }).on('error', () => undefined)
    this.#sockets.add(socket)
    return socket
  }

  #closeSocket(socket: Socket): void {
    if (this.#sockets.delete(socket)) socket.close()
  }
}

async function listening(port: number, socket: Socket | Server): Promise<void> {
  await once(socket, 'listening').catch((error: unknown) => {
    const [detail, remedy] = isCode(error, 'EACCES')
      ? [`this user may not listen on port ${port}`, 'Run the command with sudo.']
      : isCode(error, 'EADDRINUSE')
        ? [`port ${port} is in use`, 'Stop the other boot server on this machine.']
        : [errorText(error), 'Check the network interface.']
    throw new MusterError('ERR_NETBOOT', { detail, remedy })
  })
}
