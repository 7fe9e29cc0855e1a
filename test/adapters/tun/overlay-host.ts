// One node's data plane as a process of its own, driven by JSON lines: the child of overlay-device.system.ts.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { createInterface } from 'node:readline'
import { runProgram } from '../../../src/adapters/exec.ts'
import { createLinks } from '../../../src/adapters/netlink/links.ts'
import { kernelEnds, LocalPlane, type OverlayEnds } from '../../../src/adapters/tun/data-plane.ts'
import { TunOverlay } from '../../../src/adapters/tun/overlay-device.ts'
import { runForwarder } from '../../../src/adapters/tun/process/server.ts'
import { createDataPlane } from '../../../src/components/data-plane.ts'
import { KeyAgreement } from '../../../src/adapters/tun/key-agreement.ts'
import { SessionTable } from '../../../src/adapters/tun/session-table.ts'
import { TunFile } from '../../../src/adapters/tun/tun-file.ts'
import type { OverlayIntent } from '../../../src/core/overlay/intent.ts'
import { MusterError } from '../../../src/errors/index.ts'
import { realTime } from '../../../src/system/time.ts'
import { seal } from './frames.ts'

/** What the test may ask for. */
export type HostCommand =
  | { readonly do: 'apply'; readonly intent: OverlayIntent }
  | { readonly do: 'state' }
  | { readonly do: 'stop' }
  /** Sends the datagrams (hex) from a socket that has nothing to do with the overlay. */
  | {
      readonly do: 'raw'
      readonly host: string
      readonly port: number
      readonly datagrams: readonly string[]
    }
  /** Seals packets (hex) with a fresh key, as a member that lies about its inner source would. */
  | {
      readonly do: 'seal'
      readonly self: string
      readonly peer: { readonly id: string; readonly key: string }
      readonly to: { readonly host: string; readonly port: number }
      readonly packets: readonly string[]
    }
  | { readonly do: 'liar-key' }
  /** How late a timer was at most since the last time this was asked. */
  | { readonly do: 'lateness' }

const [self = 'node', port = '0', root = '', without = ''] = process.argv.slice(2)
// As its own forwarder, this program goes no further.
if (self === 'forwarder') await runForwarder(port).then(() => once(process, 'exit'))
const psk = new Uint8Array(32).fill(7)
const say = (value: object): void => void process.stdout.write(`${JSON.stringify(value)}\n`)

/** Like a kernel that takes only whole packets. */
const plainEnds: OverlayEnds = {
  ...kernelEnds,
  attach: (device, events) => new TunFile(device, events, false),
}
const ends = without === 'offload' ? plainEnds : kernelEnds
const local = new LocalPlane({ clock: realTime, ends })
const forwarder = {
  program: process.argv.slice(0, 2),
  ending: new AbortController().signal,
  onNewAddress: () => process.exit(1),
}
const plane = root === '' ? local : await createDataPlane(root, forwarder, false)
const secret = Buffer.from(psk).toString('hex')
const overlay = new TunOverlay(
  { links: createLinks({ run: runProgram }), clock: realTime, plane },
  {
    settings: { psk: secret, relayKey: secret, self, port: Number(port), relayBytesPerSecond: 1e12 },
    onEvent: (event) => say({ event }),
    onDeviceMade: () => say({ deviceMade: true }),
  },
)
const liar = new KeyAgreement(psk)
const lateness = monitorEventLoopDelay()
lateness.enable()
const commands = createInterface({ input: process.stdin })

async function obey(command: HostCommand): Promise<void> {
  switch (command.do) {
    case 'apply':
      await overlay.apply(command.intent)
      say({ applied: true })
      break
    case 'state':
      say({ state: overlay.state(), drops: local.drops(), rss: process.memoryUsage.rss() })
      break
    case 'raw':
      await sendAll(
        command.host,
        command.port,
        command.datagrams.map((hex) => Buffer.from(hex, 'hex')),
      )
      say({ sent: command.datagrams.length })
      break
    case 'liar-key':
      say({ liarKey: liar.publicKey })
      break
    case 'seal': {
      const { id, key } = command.peer
      const sessions = new SessionTable(command.self, liar)
      sessions.setPeers([{ id, key, address4: '', address6: '', endpoints: [] }], 0)
      const frames = command.packets.map((packet) => seal(sessions, id, Buffer.from(packet, 'hex'))!)
      await sendAll(command.to.host, command.to.port, frames)
      say({ sealed: frames.map((frame) => Buffer.from(frame).toString('hex')) })
      break
    }
    case 'lateness':
      say({ lateMs: lateness.max / 1e6 })
      lateness.reset()
      break
    case 'stop':
      lateness.disable()
      await overlay.stop()
      // Nothing else holds the event loop: the process ends by itself, or the test says so.
      commands.close()
      process.stdin.destroy()
      say({ stopped: true })
  }
}

async function sendAll(host: string, to: number, datagrams: readonly Uint8Array[]): Promise<void> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
  for (const datagram of datagrams) {
    await new Promise((resolve) => socket.send(datagram, to, host, resolve))
  }
  socket.close()
  await once(socket, 'close')
}

say({ started: await overlay.start() })
for await (const line of commands) {
  try {
    await obey(JSON.parse(line) as HostCommand)
  } catch (error) {
    say({
      failed: error instanceof MusterError ? { code: error.code, message: error.message } : String(error),
    })
  }
}
