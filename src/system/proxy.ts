import { BlockList, isIP } from 'node:net'

/** Has the proxy variables. */
export type Environment = Readonly<Record<string, string | undefined>>

/** The proxy for a URL, by the rules of k3s and Docker. Node's own reading of NO_PROXY does not know CIDR ranges. */
export function proxyOf(url: URL, environment: Environment): string | undefined {
  const variable = (name: string): string => environment[name] || environment[name.toLowerCase()] || ''
  const proxy = variable(url.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY')
  const exceptions = variable('NO_PROXY').toLowerCase().split(',')
  if (proxy === '' || isLoopback(url) || exceptions.some((entry) => matches(entry.trim(), url)))
    return undefined
  return proxy.includes('://') ? proxy : `http://${proxy}`
}

export function isLoopback({ hostname }: URL): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
}

function matches(entry: string, url: URL): boolean {
  if (entry === '*') return true
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  const [, network = '', bits] = /^(.*)\/(\d+)$/.exec(entry) ?? []
  if (bits !== undefined) return isInRange(host, network, Number(bits))
  if (entry === host) return true
  const [, name = '', port] = /^\*?\[?(.*?)\]?(?::(\d+))?$/.exec(entry) ?? []
  if (
    name === '' ||
    (port !== undefined && port !== (url.port || (url.protocol === 'https:' ? '443' : '80')))
  )
    return false
  return host === name || host.endsWith(name.startsWith('.') ? name : `.${name}`)
}

function isInRange(host: string, network: string, bits: number): boolean {
  const version = isIP(network)
  if (version === 0 || isIP(host) !== version || bits > (version === 4 ? 32 : 128)) return false
  const family = version === 4 ? 'ipv4' : 'ipv6'
  const range = new BlockList()
  range.addSubnet(network, bits, family)
  return range.check(host, family)
}
