import type { RelayAddress } from '../core/model/relay.ts'
import { relaysMax } from '../core/model/relay.ts'
import { isRoutable, multiaddrHost } from '../core/overlay/path.ts'
import type { AgentConfig } from './agent-config.ts'
import { defaults } from './defaults.ts'
import { peerMultiaddr, relayAddress } from './peers.ts'
import type { MusterBlock } from './schema/muster.ts'
import type { Statements } from './statements.ts'

/** A node's record has room for 16 addresses, and those of its interfaces need some. */
const announcedMax = 4

/** At a lower rate, the configuration that raises it would hardly arrive. */
const transferBytesPerSecondMin = 12_500

const rate = /^([1-9]\d{0,5}) ?([kMG])bit(?:\/s)?$/
const bitsPerUnit: Readonly<Record<string, number>> = { k: 1e3, M: 1e6, G: 1e9 }

/** Bytes per second of a rate such as `250Mbit`. Undefined for anything else. */
export function bytesPerSecondOf(text: string): number | undefined {
  const [, digits, unit = ''] = rate.exec(text) ?? []
  return digits === undefined ? undefined : (Number(digits) * (bitsPerUnit[unit] ?? 0)) / 8
}

/** Reads `muster.relay`. */
export function readRelaying({ relay }: MusterBlock, statements: Statements): AgentConfig['relay'] {
  const bytesPerSecond = bytesPerSecondOf(relay?.rate ?? defaults.relayRate)
  if (bytesPerSecond === undefined)
    statements.error('muster.relay.rate', 'is not a rate', 'Use `500kbit`, `250Mbit` or `1Gbit`.')
  return { enabled: relay?.enabled ?? true, bytesPerSecond: bytesPerSecond ?? 0 }
}

/** Reads `muster.transfer.rate`. */
export function readTransferRate(
  { transfer }: MusterBlock,
  statements: Statements,
): Pick<AgentConfig, 'transferBytesPerSecond'> {
  if (transfer?.rate === undefined) return {}
  const transferBytesPerSecond = bytesPerSecondOf(transfer.rate) ?? 0
  if (transferBytesPerSecond < transferBytesPerSecondMin)
    statements.error(
      'muster.transfer.rate',
      'is not a rate of at least 100kbit',
      'Use `500kbit`, `250Mbit` or `1Gbit`.',
    )
  return { transferBytesPerSecond }
}

/** Reads `muster.discovery.relays`. */
export function readRelays({ discovery }: MusterBlock, statements: Statements): readonly RelayAddress[] {
  return readAddresses('muster.discovery.relays', discovery?.relays, relaysMax, relayAddress, statements)
}

/** Reads `muster.listen.announce` into multiaddrs. */
export function readAnnounced({ listen }: MusterBlock, statements: Statements): readonly string[] {
  const port = listen?.port || defaults.port
  const read = (text: string): string | undefined => {
    const multiaddr = /^\/|%/.test(text) ? undefined : peerMultiaddr(text, port)
    return isRoutable(multiaddrHost(multiaddr ?? '') ?? '') ? multiaddr : undefined
  }
  return readAddresses('muster.listen.announce', listen?.announce, announcedMax, read, statements)
}

function readAddresses<Address>(
  path: string,
  texts: readonly string[] | undefined,
  max: number,
  read: (text: string) => Address | undefined,
  statements: Statements,
): readonly Address[] {
  if ((texts?.length ?? 0) > max) statements.error(path, `lists more than ${max} addresses`)
  return (texts ?? []).flatMap((text, index) => {
    const address = read(text)
    if (address !== undefined) return [address]
    statements.error(
      `${path}.${index}`,
      'is not a valid address',
      'Use `203.0.113.7`, `host.example.org:8443` or `[2001:db8::1]:8443`.',
    )
    return []
  })
}
