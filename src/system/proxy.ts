import { BlockList, isIP } from 'node:net'
import { unescape } from 'node:querystring'

/** Has the proxy variables. */
export type Environment = Readonly<Record<string, string | undefined>>

/** The proxy for a URL, by the rules of k3s and Docker. Node's own reading of NO_PROXY does not know CIDR ranges. */
export function proxyOf(url: URL, environment: Environment): string | undefined {
  const variable = (name: string): string => environment[name] || environment[name.toLowerCase()] || ''
  const proxy = tidyProxy(variable(url.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY'))
  const isDirect =
    proxy === '' || isLoopback(url) || exceptionsIn(environment).some((entry) => matches(entry, url))
  return isDirect ? undefined : proxy
}

/** The value of a proxy variable as a URL: with a scheme, and with a login such as `CORP\ann:a#b` escaped. */
export function tidyProxy(value: string): string {
  const bare = value.trim().replace(/^(["'])(.*)\1$/, '$2')
  const [, scheme = 'http://', login, host = ''] = /^(\w+:\/\/)?(?:(.*)@)?(.*)$/s.exec(bare) ?? []
  const escaped = login?.split(':').map((part) => encodeURIComponent(unescape(part)))
  return bare && `${scheme}${escaped === undefined ? '' : `${escaped.join(':')}@`}${host}`
}

/** Throws unless muster can use this proxy. The error does not quote it. */
export function proxyUrl(proxy: string): URL {
  const url = URL.parse(proxy)
  if (url !== null && ['http:', 'https:'].includes(url.protocol)) return url
  throw new Error('HTTPS_PROXY or HTTP_PROXY is not an http:// or https:// URL')
}

/** The entries of NO_PROXY and no_proxy in Go's form. Lists for curl, Java and Windows have other separators, and `10.*`. */
export function exceptionsIn(environment: Environment, prefix = ''): readonly string[] {
  const text = [environment[`${prefix}NO_PROXY`], environment[`${prefix}no_proxy`]].join().toLowerCase()
  const entries = text.split(/[\s,;|"']+/).map((entry) => {
    const octets = /^(\d+(?:\.\d+){0,2})(?:(?:\.\*)+|\.)$/.exec(entry)?.[1]?.split('.')
    if (octets === undefined) return entry.replaceAll(/^https?:\/\/|^\*(?=\w)|[./]$/g, '')
    return `${[...octets, 0, 0, 0].slice(0, 4).join('.')}/${8 * octets.length}`
  })
  return [...new Set(entries)].filter(Boolean)
}

export function isLoopback({ hostname }: URL): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)
}

function matches(entry: string, url: URL): boolean {
  if (entry === '*') return true
  const host = url.hostname.replaceAll(/^\[|[\].]$/g, '')
  const [, network = '', bits] = /^(.*)\/(\d+)$/.exec(entry) ?? []
  if (bits !== undefined) return isInRange(host, network, Number(bits))
  if (isIP(entry) === 6) return isInRange(host, entry, 128)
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
