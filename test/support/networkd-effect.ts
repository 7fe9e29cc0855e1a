// What networkd makes of a set of files, as sorted lines, so that files in different spellings compare equal.

type Section = Map<string, string[]>

const booleans: Readonly<Record<string, string>> = { true: 'yes', on: 'yes', false: 'no', off: 'no' }

/** By systemd.network(5). */
const defaults = new Set(
  `Network.LinkLocalAddressing=ipv6 Route.Type=unicast Route.Metric=0 DHCPv4.ClientIdentifier=duid DHCPv4.UseMTU=no
  DHCPv4.UseDNS=yes DHCPv4.UseNTP=yes DHCPv4.UseRoutes=yes DHCPv4.UseHostname=yes DHCPv4.SendHostname=yes
  DHCPv6.UseDNS=yes DHCPv6.UseNTP=yes DHCPv6.UseHostname=yes Bond.AllSlavesActive=no`.split(/\s+/),
)

function sectionsOf(text: string): [string, Section][] {
  return text
    .split(/^\[/m)
    .slice(1)
    .map((part) => {
      const [title = '', ...lines] = part.trim().split(/\]?\n+/)
      const section: Section = new Map()
      for (const line of lines) {
        const [key, value] = [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]
        const isFlag = key === 'AllSlavesActive' && /^\d$/.test(value)
        const plain = isFlag ? ['no', 'yes'][Number(value)]! : (booleans[value.toLowerCase()] ?? value)
        section.set(key, [...(section.get(key) ?? []), plain])
      }
      return [title.replace(']', ''), section]
    })
}

/** Moves older spellings to today's, and spells out the defaults that depend on other settings. */
function modernised(sections: [string, Section][]): [string, Section][] {
  const of = (title: string): Section => {
    if (!sections.some(([name]) => name === title)) sections.push([title, new Map()])
    return sections.find(([name]) => name === title)![1]
  }
  const take = (title: string, key: string): string[] => {
    const values = of(title).get(key) ?? []
    of(title).delete(key)
    return values
  }
  const network = of('Network')
  for (const gateway of take('Network', 'Gateway')) {
    const all = gateway.includes(':') ? '::/0' : '0.0.0.0/0'
    sections.push(['Route', new Map(Object.entries({ Destination: [all], Gateway: [gateway] }))])
  }
  for (const token of take('Network', 'IPv6Token')) of('IPv6AcceptRA').set('Token', [token])
  if (take('DHCP', 'CriticalConnection').length > 0) network.set('KeepConfiguration', ['yes'])
  for (const [key, values] of of('DHCP')) {
    of('DHCPv4').set(key, values)
    if (/^Use(DNS|NTP|Hostname)$/.test(key)) of('DHCPv6').set(key, values)
    if (key === 'RouteMetric') of('IPv6AcceptRA').set(key, values)
  }
  of('DHCP').clear()
  if (of('Link').has('MTUBytes')) take('DHCPv4', 'UseMTU')
  if (!/yes|ipv4/.test(String(network.get('DHCP')))) of('DHCPv4').clear()
  const hasIpv6 = /yes|ipv6/.test(String(network.get('LinkLocalAddressing') ?? 'ipv6'))
  if (!network.has('IPv6AcceptRA')) network.set('IPv6AcceptRA', [hasIpv6 ? 'yes' : 'no'])
  if (String(network.get('IPv6AcceptRA')) === 'no') of('IPv6AcceptRA').clear()
  for (const [, route] of sections.filter(([title]) => title === 'Route')) {
    const to = String(route.get('Destination'))
    if (!to.includes('/')) route.set('Destination', [`${to}/${to.includes(':') ? 128 : 32}`])
    const type = String(route.get('Type') ?? 'unicast')
    const isDirect =
      /^(broadcast|multicast|anycast)$/.test(type) || (type === 'unicast' && !route.has('Gateway'))
    const usual = /^(local|nat)$/.test(type) ? 'host' : isDirect ? 'link' : 'global'
    if (String(route.get('Scope')) === usual) route.delete('Scope')
  }
  return sections
}

/** Lines such as `eth0 Network.DHCP=yes`. A section that may occur several times is one line. */
export function effectOf(files: Iterable<readonly [name: string, text: string]>): string[] {
  const lines = [...files].flatMap(([name, text]) => {
    const link = name.replace(/\.\w+$/, '')
    const sections = name.endsWith('.network') ? modernised(sectionsOf(text)) : sectionsOf(text)
    return sections.flatMap(([written, section]) => {
      // A virtual link takes these from either of its files.
      const titleOf = (key: string): string =>
        written === 'NetDev' && /^(MTUBytes|MACAddress)$/.test(key) ? 'Link' : written
      const settings = [...section]
        .flatMap(([key, values]) => values.map((value) => `${titleOf(key)}.${key}=${value}`))
        .filter((setting) => !defaults.has(setting))
        .toSorted()
      const isRepeated = ['Route', 'RoutingPolicyRule', 'Address'].includes(written)
      return (isRepeated ? [settings.join(' ')] : settings).map((setting) => `${link} ${setting}`)
    })
  })
  return [...new Set(lines)].toSorted()
}
