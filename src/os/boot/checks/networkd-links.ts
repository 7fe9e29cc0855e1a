import { posix } from 'node:path'
import type { RuleViolation } from '../../../config/index.ts'
import { parseAddress } from '../../../core/addresses/ip.ts'
import { contains, parsePrefix } from '../../../core/addresses/prefix.ts'
import { defaultNetwork, defaultNetworkName, legacyDefaultName } from '../network-files.ts'
import { setsNameServer } from './dns.ts'
import { checkNetworkdFile } from './networkd-files.ts'
import { errorIn, scriptsOf, type Site, type SiteFile, warningIn } from './site.ts'
import { type Assignment, readIni } from './systemd-files.ts'

// What networkd's files do together. A link gets only the first file that matches it, so a site's file replaces all of
// the image's default, including DHCP. That default never applies to bonds, bridges and VLANs.

/** A file with its drop-ins. */
interface Unit {
  readonly name: string
  readonly file: SiteFile
  readonly assignments: readonly Assignment[]
}

interface Units {
  /** In networkd's order. */
  readonly networks: readonly Unit[]
  readonly netdevs: readonly Unit[]
}

/** Keys that leave the addresses to a virtual link. In lower case, each is that link's `Kind=`. */
const upperKeys = ['Bond', 'Bridge', 'VLAN', 'MACVLAN', 'IPVLAN', 'MACsec']
const yes = /^(1|y|yes|t|true|on)$/i
const addAddress = 'Add `DHCP=yes` or `Address=` to [Network].'

/** Reports network files that leave cards without an address, a route or a name server. */
export function checkNetworkdLinks(site: Site): readonly RuleViolation[] {
  const files = site.files.filter(({ path }) => /^\/(etc|run)\/systemd\/network\//.test(path))
  const isUnreadable = (file: SiteFile): boolean =>
    file.text === undefined || checkNetworkdFile(file).some(({ severity }) => severity !== 'warning')
  if (files.some((file) => isUnreadable(file))) return []
  const all = unitsOf(files)
  const written = all.filter(({ name }) => name.endsWith('.network'))
  const hiderOf = (unit: Unit): Unit | undefined => written.find((other) => hides(other, unit))
  const networks = written.filter((unit) => hiderOf(unit) === undefined)
  const units = { networks, netdevs: all.filter(({ name }) => name.endsWith('.netdev')) }
  const cards = networks.filter(
    (unit) => takesAllCards(unit) || !units.netdevs.some((netdev) => matches(unit, netdev)),
  )
  const hasOtherWay =
    site.config.machine.wifi !== undefined || cards.some((unit) => missingAddress(unit, units) === undefined)
  const isScripted = /systemd\/network\b|\b(ip a\w* add|dhclient|udhcpc|pppd)\b/.test(scriptsOf(site))
  const isComplete = cards.some((unit) => takesAllCards(unit))
  return written.flatMap((unit): readonly RuleViolation[] => {
    const hider = hiderOf(unit)
    if (hider !== undefined) {
      const message = `this file has no effect on the cards that ${hider.name} matches: networkd uses only the first file`
      return [
        warningIn(
          unit.file,
          undefined,
          message,
          'Merge the two files, or give this one a name that sorts first.',
        ),
      ]
    }
    const missing = cards.includes(unit) ? missingAddress(unit, units) : undefined
    if (missing === undefined) return staticFaults(unit, site, networks, isComplete)
    const isCutOff = takesAllCards(unit) && !hasOtherWay
    if (!isCutOff && isMeantBare(unit)) return []
    const report =
      isCutOff && !isScripted && isUnconditional(unit) && missing.mayBeInImage !== true ? errorIn : warningIn
    return [
      report(unit.file, undefined, `these cards get no IPv4 address: ${missing.cause}`, missing.suggestion),
    ]
  })
}

function unitsOf(files: readonly SiteFile[]): readonly Unit[] {
  const nameOf = ({ path }: SiteFile): string =>
    /\/network\/([^/]+?)(\.d\/[^/]+\.conf)?$/.exec(path)?.[1] ?? ''
  return [...Map.groupBy(files, nameOf)]
    .flatMap(([name, parts]): readonly Unit[] => {
      const own = parts.filter(({ path }) => path.endsWith(name))
      const dropIns = parts
        .filter((part) => !own.includes(part))
        .toSorted((a, b) => (a.path < b.path ? -1 : 1))
      if (own.length === 0 && !isDefault(name)) return []
      // Steps may write one path for different machines, so each version counts.
      const bases =
        own.length === 0
          ? [{ ...dropIns[0]!, text: defaultNetwork }]
          : own.filter(({ appends }, index) => !appends || index === 0)
      const additions = [...own.slice(1).filter(({ appends }) => appends), ...dropIns]
      return bases.map((file) => ({
        name: own.length === 0 ? defaultNetworkName : name,
        file,
        assignments: readIni({ ...file, text: [file, ...additions].map(({ text }) => text).join('\n') }, [])
          .assignments,
      }))
    })
    .filter(({ name, assignments }) => assignments.length > 0 || isDefault(name))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

function isDefault(name: string): boolean {
  return name === defaultNetworkName || name === legacyDefaultName
}

function isUnconditional({ file }: Unit): boolean {
  return file.isConditional !== true
}

/** The words that a key has in these sections. An empty value resets them. */
function valuesOf({ assignments }: Unit, key: string, ...sections: readonly string[]): readonly string[] {
  const values = assignments
    .filter((each) => each.key === key && sections.includes(each.section))
    .map(({ value }) => value)
  return values.slice(values.lastIndexOf('') + 1).flatMap((value) => value.split(/\s+/))
}

function valueOf(unit: Unit, key: string, section = 'Network'): string {
  return valuesOf(unit, key, section).at(-1) ?? ''
}

function conditionsOf({ assignments }: Unit): readonly string[] {
  return assignments.filter(({ section }) => section === 'Match').map(({ key, value }) => `${key}=${value}`)
}

function takesAllCards(unit: Unit): boolean {
  return conditionsOf(unit).every((each) =>
    /^(Name=(?!!)(.* )?(en?)?\*( .*)?|Type=ether|Kind=!\*)$/.test(each),
  )
}

function hides(first: Unit, later: Unit): boolean {
  const [own, others] = [conditionsOf(first), conditionsOf(later)]
  if (first.name >= later.name || isDefault(later.name) || own.length === 0 || !isUnconditional(first))
    return false
  const isCard = others.some((each) =>
    /^(Name=en[^. ]*$|PermanentMACAddress=|MACAddress=|Type=ether$)/.test(each),
  )
  return (
    own.join() === others.join() ||
    (takesAllCards(first) && isCard && !others.some((each) => /^(Kind=\w|Type=(?!ether))/.test(each)))
  )
}

function matches(network: Unit, netdev: Unit): boolean {
  const tests = Object.entries({
    Name: 'Name',
    Kind: 'Kind',
    Type: 'Kind',
    MACAddress: 'MACAddress',
  }).flatMap(([key, property]) => {
    const patterns = valuesOf(network, key, 'Match')
    const value = valueOf(netdev, property, 'NetDev')
    const isListed = patterns.some((pattern) => posix.matchesGlob(value, pattern.replaceAll(/^!|["']/g, '')))
    return patterns.length === 0 ? [] : [isListed !== patterns[0]?.startsWith('!')]
  })
  const needsHardware = conditionsOf(network).some((each) => /^(PermanentMACAddress|Path)=/.test(each))
  return tests.length > 0 && tests.every(Boolean) && !needsHardware
}

function usesDhcp(unit: Unit): boolean {
  return yes.test(valueOf(unit, 'DHCP')) || /^(both|(ip)?v4)$/.test(valueOf(unit, 'DHCP'))
}

/** A file that asks for IPv6 alone, or for link-local addresses, gets what it wants. */
function asksForAddress(unit: Unit): boolean {
  return (
    usesDhcp(unit) ||
    valuesOf(unit, 'Address', 'Network', 'Address').length > 0 ||
    valueOf(unit, 'DHCP').endsWith('v6') ||
    (!isDefault(unit.name) &&
      ['IPv6AcceptRA', 'LinkLocalAddressing', 'KeepConfiguration'].some(
        (key) => yes.test(valueOf(unit, key)) || valueOf(unit, key) === 'ipv4',
      ))
  )
}

function isOff(unit: Unit): boolean {
  return (
    yes.test(valueOf(unit, 'Unmanaged', 'Link')) ||
    /down$|^manual$/.test(valueOf(unit, 'ActivationPolicy', 'Link'))
  )
}

/** Whether the file says that its links are to have no address, as for a spare card or a CAN bus. */
function isMeantBare(unit: Unit): boolean {
  if (upperKeys.some((key) => valueOf(unit, key) !== '')) return false
  return (
    isOff(unit) ||
    isDefault(unit.name) ||
    unit.assignments.some(({ section, key }) => section === 'CAN' || key === 'LinkLocalAddressing')
  )
}

interface Missing {
  readonly cause: string
  readonly suggestion: string
  /** A custom image may do what the configuration lacks. */
  readonly mayBeInImage?: boolean
}

/** Why neither the links of this file nor any virtual link on top of them get an address. */
function missingAddress(unit: Unit, units: Units, below: readonly Unit[] = []): Missing | undefined {
  if (isOff(unit))
    return {
      cause: `${unit.name} keeps networkd from bringing the link up`,
      suggestion: 'Match only the unused cards.',
      mayBeInImage: true,
    }
  // The addresses of a port of a bond or bridge carry no traffic.
  if (valueOf(unit, 'Bond') + valueOf(unit, 'Bridge') === '' && asksForAddress(unit)) return undefined
  const above = upperKeys.flatMap((key) =>
    valuesOf(unit, key, 'Network').flatMap((name): readonly (Missing | undefined)[] => {
      const kind = key.toLowerCase()
      const netdev = units.netdevs.find(
        (each) => valueOf(each, 'Name', 'NetDev') === name && valueOf(each, 'Kind', 'NetDev') === kind,
      )
      if (netdev === undefined)
        return [
          {
            cause: `no \`.netdev\` file creates ${name}`,
            suggestion: `Add one with \`Name=${name}\` and \`Kind=${kind}\`.`,
            mayBeInImage: units.netdevs.length === 0,
          },
        ]
      if (kind === 'vlan' && !/^\d+$/.test(valuesOf(netdev, 'Id', 'VLAN').join()))
        return [{ cause: `${name} has no VLAN id`, suggestion: `Set \`Id=\` in [VLAN] of ${netdev.name}.` }]
      const own = units.networks.filter((each) => matches(each, netdev))
      const seen = [...below, unit]
      if (own.length === 0 || seen.includes(own[0]!))
        return [
          {
            cause: `${name} gets no \`.network\` file of its own`,
            suggestion: `The first file that matches \`Name=${name}\` needs \`DHCP=yes\` or \`Address=\`.`,
          },
        ]
      return own.filter((each) => !seen.includes(each)).map((each) => missingAddress(each, units, seen))
    }),
  )
  if (above.length > 0) return above.includes(undefined) ? undefined : above[0]
  return {
    cause: `${unit.name} takes the place of the image's DHCP, and has neither \`DHCP=yes\` nor \`Address=\``,
    suggestion: addAddress,
    mayBeInImage: unit.assignments.length === 0,
  }
}

/** @param isComplete whether no card is left to the image's DHCP */
function staticFaults(
  unit: Unit,
  site: Site,
  networks: readonly Unit[],
  isComplete: boolean,
): readonly RuleViolation[] {
  const warn = (message: string, suggestion: string): readonly RuleViolation[] => [
    warningIn(unit.file, undefined, message, suggestion),
  ]
  const gatewaysOf = (each: Unit): readonly string[] => valuesOf(each, 'Gateway', 'Network', 'Route')
  const addresses = valuesOf(unit, 'Address', 'Network', 'Address').flatMap((text) => {
    const [prefix, address] = [parsePrefix(text), parseAddress(text.replace(/\/.*/, ''))]
    return prefix?.family === 4 && address !== undefined && address.value !== 0n
      ? [{ text, prefix, value: address.value }]
      : []
  })
  const reserved = addresses.find(
    ({ prefix, value }) =>
      prefix.bits < 31 && [0, 2 ** (32 - prefix.bits) - 1].includes(Number(value - prefix.value)),
  )
  if (reserved !== undefined)
    return warn(`${reserved.text} is its network's own or broadcast address`, "Write the machine's address.")
  const blank = unit.assignments.find(
    ({ section, key }) => section === 'Match' && valuesOf(unit, key, 'Match').length === 0,
  )
  if (blank !== undefined && !isDefault(unit.name))
    return warn(
      `\`${blank.key}\` has no value, so networkd ignores this condition`,
      'Set it, or remove the line.',
    )
  const { clusterCidr, serviceCidr } = site.config.spec.k3s
  for (const text of `${clusterCidr},${serviceCidr}`.split(',')) {
    const network = parsePrefix(text)
    const inside = network && addresses.find(({ value }) => contains(network, { family: 4, value }))
    if (inside !== undefined)
      return warn(
        `${inside.text} is inside ${text}, which pods or Services use`,
        'Set other networks in `muster.k3s.cluster_cidr` and `service_cidr`.',
      )
  }
  const declinesDns = /^(0|no|false|off)$/i.test(valuesOf(unit, 'UseDNS', 'DHCP', 'DHCPv4').at(-1) ?? '')
  if (declinesDns && takesAllCards(unit) && networks.length === 1 && !setsNameServer(site))
    return warn('with `UseDNS=no`, the machine and its pods get no name server', 'Add `DNS=` to [Network].')
  if (addresses.length === 0 || usesDhcp(unit)) return []
  const hasOwnRoutes = unit.assignments.some(({ key }) =>
    /^(GatewayOnLink|Peer|Scope|DefaultRouteOnDevice)$/i.test(key),
  )
  for (const text of hasOwnRoutes ? [] : gatewaysOf(unit)) {
    const gateway = parseAddress(text)
    if (gateway?.family !== 4) continue
    if (addresses.some(({ value }) => value === gateway.value))
      return warn(`the gateway ${text} is the machine itself`, "Write the router's address.")
    if (!addresses.some(({ prefix }) => contains(prefix, gateway)))
      return warn(
        `the gateway ${text} is outside the network of \`Address=\``,
        'Correct one of them, or set `GatewayOnLink=yes` in [Route].',
      )
  }
  if (networks.some((each) => usesDhcp(each)) || site.config.machine.wifi !== undefined) return []
  if (gatewaysOf(unit).length > 0 && !setsNameServer(site))
    return warn(
      'without DHCP, these cards provide no name server to the machine and its pods',
      'Add `DNS=` to [Network].',
    )
  return isComplete && !hasOwnRoutes && networks.every((each) => gatewaysOf(each).length === 0)
    ? warn(
        'without DHCP, the machine gets no default route',
        'Add `Gateway=` and `DNS=` to [Network], unless the network has no router.',
      )
    : []
}
