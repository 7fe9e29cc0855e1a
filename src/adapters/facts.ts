import { disksUnder } from '../system/block-devices.ts'
import { existsSync, readdirSync } from 'node:fs'
import * as os from 'node:os'
import { join } from 'node:path'
import { formatPrefix, parsePrefix } from '../core/addresses/prefix.ts'
import type { BirthRecord } from '../core/identity/birth.ts'
import { macLengthMax, macsMax } from '../core/identity/birth.ts'
import { localNetworksMax } from '../core/model/limits.ts'
import type { NodeFacts } from '../core/model/member.ts'
import { orElse } from '../core/model/or-else.ts'
import { isContainerLink } from '../core/overlay/container-links.ts'
import { readIfPossible } from '../system/files.ts'

/** The facts that are read from the machine itself; the others come from the configuration. */
export type HardwareFacts = Pick<
  NodeFacts,
  'hostname' | 'machineId' | 'arch' | 'cpus' | 'memoryMiB' | 'localNetworks'
>

/** Where to read the facts, and values that replace them. */
export interface FactsSource {
  /** `/` on a machine; a lab host has its own `etc` below its root, and no hardware of its own. */
  readonly root?: string
  /** Any path on the filesystem of the durable state: its disk is part of the birth record. */
  readonly statePath?: string
  /** Replaces the machine's own host name. */
  readonly hostname?: string
  /** Links whose networks do not count as the machine's own, in addition to those of k3s. */
  readonly excludedLinks?: readonly string[]
}

/** Reads the facts of this machine. Never throws: a value that cannot be read is empty. */
export function readFacts(source: FactsSource = {}): {
  readonly facts: HardwareFacts
  readonly birth: BirthRecord
} {
  const { root = '/', statePath, excludedLinks = ['muster0'] } = source
  const machineId = readLine(join(root, 'etc/machine-id'))
  const hostname = source.hostname ?? (root === '/' ? os.hostname() : readLine(join(root, 'etc/hostname')))
  return {
    facts: {
      hostname: hostname === '' ? os.hostname() : hostname,
      machineId,
      arch: process.arch,
      cpus: os.availableParallelism(),
      memoryMiB: Math.round(os.totalmem() / 1_048_576),
      localNetworks: localNetworks(os.networkInterfaces(), excludedLinks),
    },
    birth: {
      machineId,
      productUuid: readLine(join(root, 'sys/class/dmi/id/product_uuid')).toLowerCase(),
      macs: physicalMacs(join(root, 'sys/class/net')),
      diskSerial: statePath === undefined ? '' : diskSerial(root, statePath),
    },
  }
}

/** Networks of the machine's own links as sorted CIDR texts, without IPv6 link-local ones and those of the cluster. */
export function localNetworks(
  links: Readonly<NodeJS.Dict<readonly os.NetworkInterfaceInfo[]>>,
  excludedLinks: readonly string[],
): readonly string[] {
  const networks = Object.entries(links).flatMap(([name, addresses = []]) => {
    if (excludedLinks.includes(name) || isContainerLink(name)) return []
    return addresses.flatMap(({ cidr, internal, address }) => {
      const prefix = cidr === null || internal || /^fe80:/i.test(address) ? undefined : parsePrefix(cidr)
      return prefix === undefined ? [] : [formatPrefix(prefix)]
    })
  })
  return [...new Set(networks)].toSorted().slice(0, localNetworksMax)
}

/**
 * MAC addresses of physical links. Virtual links (bridges, veth, the overlay) get new addresses at each boot. So do the
 * virtual functions of a card (SR-IOV), and dozens of them would leave no room for the card itself.
 */
function physicalMacs(directory: string): readonly string[] {
  return (
    listDirectory(directory)
      .filter((link) => existsSync(join(directory, link, 'device')))
      .filter((link) => !existsSync(join(directory, link, 'device/physfn')))
      // InfiniBand addresses are longer; their end identifies the card.
      .map((link) =>
        readLine(join(directory, link, 'address'))
          .toLowerCase()
          .slice(-macLengthMax),
      )
      .filter((mac) => mac !== '' && mac !== '00:00:00:00:00:00')
      .toSorted()
      .slice(0, macsMax)
  )
}

/** Serial number of the first disk that holds a path. */
function diskSerial(root: string, path: string): string {
  const found = disksUnder(root, path)
    .slice(0, 1)
    .flatMap((disk) =>
      ['serial', 'device/serial', 'wwid', 'device/wwid'].map((name) => readLine(join(disk, name))),
    )
  return found.find((serial) => serial !== '') ?? ''
}

function readLine(path: string): string {
  return readIfPossible(path)?.split('\n')[0]?.trim() ?? ''
}

function listDirectory(path: string): readonly string[] {
  return orElse(() => readdirSync(path), [])
}
