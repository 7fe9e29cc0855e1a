import type { RuleViolation } from '../../../config/index.ts'
import { closest } from '../../../config/index.ts'
import { parseAddress } from '../../../core/addresses/ip.ts'
import { errorIn, warningIn } from './site.ts'
import type { SiteFile } from './site.ts'
import { readIni } from './systemd-files.ts'
import type { Assignment } from './systemd-files.ts'

// networkd skips a line that it cannot read. A machine can then come up without an address, and out of reach.

const words = (text: string): readonly string[] => text.split(/\s+/)

const sections =
  words(`Match Network Link Address Route NetDev Bond Bridge VLAN VXLAN VRF CAN WLAN IPVLAN IPVTAP MACVLAN
  MACVTAP MACsec VXCAN Tap Tun Peer DHCP DHCPv4 DHCPv6 BridgeFDB BridgeMDB BridgeVLAN CAKE WireGuard WireGuardPeer`)

/** Keys of the two sections that every `.network` file has, in systemd 252. */
const keys: ReadonlyMap<string, readonly string[]> = new Map([
  [
    'Match',
    words(`Architecture BSSID Credential Driver Firmware Host KernelCommandLine KernelVersion Kind MACAddress Name Path
    PermanentMACAddress Property SSID Type Virtualization WLANInterfaceType`),
  ],
  [
    'Network',
    words(`ActiveSlave Address BatmanAdvanced BindCarrier Bond Bridge ConfigureWithoutCarrier DHCP DHCPPrefixDelegation
    DHCPServer DHCPv6PrefixDelegation DNS DNSDefaultRoute DNSOverTLS DNSSEC DNSSECNegativeTrustAnchors DefaultRouteOnDevice
    Description Domains EmitLLDP Gateway IPForward IPMasquerade IPVLAN IPVTAP IPoIB IPv4AcceptLocal IPv4LL IPv4LLRoute
    IPv4LLStartAddress IPv4ProxyARP IPv4RouteLocalnet IPv6AcceptRA IPv6AcceptRouterAdvertisements
    IPv6DuplicateAddressDetection IPv6HopLimit IPv6LinkLocalAddressGenerationMode IPv6MTUBytes IPv6PrefixDelegation
    IPv6PrivacyExtensions IPv6ProxyNDP IPv6ProxyNDPAddress IPv6SendRA IPv6StableSecretAddress IPv6Token IgnoreCarrierLoss
    KeepConfiguration KeepMaster L2TP LLDP LLMNR LinkLocalAddressing MACVLAN MACVTAP MACsec MulticastDNS NTP PrimarySlave
    ProxyARP Tunnel VLAN VRF VXLAN Xfrm`),
  ],
])

/** Checks a file of networkd. */
export function checkNetworkdFile(file: SiteFile): readonly RuleViolation[] {
  const [, kind, dropIn] =
    /^\/(?:etc|run)\/systemd\/network\/[^/]+\.(network|netdev|link)(\.d\/.*\.conf)?$/.exec(file.path) ?? []
  if (kind === undefined) return []
  const { assignments, faults } = readIni(file, sections)
  if (faults.length > 0 || assignments.length === 0) return faults
  if (kind === 'link') {
    const suggestion =
      'Use a `.network` file: it can match `PermanentMACAddress=`, and set `MTUBytes=` and `MACAddress=` in [Link].'
    return [
      warningIn(file, undefined, 'udev sets up network interfaces before this file is written', suggestion),
    ]
  }
  const lines = kind === 'network' ? assignments.flatMap((each) => lineFault(file, each) ?? []) : []
  if (lines.length > 0 || dropIn !== undefined || file.appends) return lines
  const has = (name: string, wanted?: string): boolean =>
    assignments.some(({ section, key }) => section === name && key === (wanted ?? key))
  if (kind === 'netdev')
    return has('NetDev', 'Name') && has('NetDev', 'Kind')
      ? []
      : [errorIn(file, undefined, 'networkd ignores a file without `Name=` and `Kind=` in [NetDev]')]
  return has('Match')
    ? []
    : [
        errorIn(
          file,
          undefined,
          'networkd ignores a file without a setting in [Match]',
          'Match the interface, for example with `PermanentMACAddress=`.',
        ),
      ]
}

function lineFault(file: SiteFile, { line, section, key, value }: Assignment): RuleViolation | undefined {
  const known = keys.get(section)
  if (known?.includes(key) === false) {
    const meant = closest(key, known)
    return warningIn(
      file,
      line,
      `networkd ignores \`${key}\` in [${section}]`,
      meant === undefined ? undefined : `Did you mean \`${meant}\`?`,
    )
  }
  if (value === '') return undefined
  const invalid = (expected: string): RuleViolation =>
    errorIn(
      file,
      line,
      `networkd cannot read the value of \`${key}\``,
      `Write ${expected}, without quotes, and put comments on separate lines.`,
    )
  if (section === 'Match' && key.endsWith('MACAddress'))
    return /^[\da-f]{1,4}([:.-][\da-f]{0,4}){2,}$/i.test(words(value)[0]!)
      ? undefined
      : invalid('an address such as 52:54:00:12:34:56')
  if (section === 'Match' && key === 'Name' && /^eth\d[\d*?]*$/.test(value))
    return warningIn(
      file,
      line,
      'interfaces get predictable names such as enp1s0, unless the image has the kernel argument net.ifnames=0',
      'Match `PermanentMACAddress=`, or `Name=en*`.',
    )
  if (section === 'Match' && key === 'Name' && value.includes(',')) return invalid('space-separated names')
  if (section === 'Match' && key === 'Type' && /^(ethernet|eth|wired|wifi|wireless)$/i.test(value))
    return invalid('`ether` or `wlan`')
  if (section === 'Network' && key === 'DHCP')
    return /^([01yntf]|yes|no|true|false|on|off)$/i.test(value) || /^((ip)?v[46]|both|none)$/.test(value)
      ? undefined
      : invalid('`yes`, `no`, `ipv4` or `ipv6`')
  if (!['Network', 'Address', 'Route'].includes(section)) return undefined
  if (key === 'Gateway')
    return parseAddress(value) !== undefined || /^_(dhcp[46]?|ipv6ra)$/.test(value)
      ? undefined
      : invalid('one address')
  if (key === 'DNS' && /[,"']/.test(value)) return invalid('space-separated addresses')
  if (key !== 'Address') return undefined
  const [, address = '', length] = /^([^/]+)(?:\/(\d+))?$/.exec(value) ?? []
  if (parseAddress(address) === undefined || Number(length ?? 0) > (address.includes(':') ? 128 : 32))
    return invalid('one address such as 192.0.2.11/24')
  return length === undefined
    ? warningIn(
        file,
        line,
        'the address has no prefix length, so networkd guesses one',
        'Add it, for example `/24`.',
      )
    : undefined
}
