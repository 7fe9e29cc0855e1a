import { createHash } from 'node:crypto'
import { readBody, sendRequest } from '../../system/http.ts'
import { askGateway, type Gateway } from './gateway.ts'
import type { Lease, Router } from './router.ts'

// UPnP's Internet Gateway Device. Only actions of version 1 are used: devices of version 2 have them too.

const searchPort = 1_900
const searchGroup = '239.255.255.250'

/** Descriptions have a few kilobytes. */
const bodyBytesMax = 128 * 1_024
const requestTimeoutMs = 5_000

/** Other external ports that are tried if the wanted one belongs to another machine. */
const otherPortsMax = 3
const conflictCode = '718'

/** A service that maps ports. */
interface Service {
  readonly type: string
  readonly control: URL
}

/** Finds the gateway's service for mapping ports. Rejects if it has none. */
export async function findUpnpRouter(gateway: Gateway, signal: AbortSignal): Promise<Router> {
  const targets = [gateway.address, searchGroup].flatMap((to) =>
    [1, 2].map((version) => [searchPort, to, searchRequest(version)] as const),
  )
  const location = await askGateway(gateway, targets, (text) => locationIn(String(text), gateway), signal)
  const services = servicesIn(await exchange(location, signal), location, gateway)
  // A router may list a connection that it does not use, such as PPP beside IP.
  for (const service of services.slice(0, -1)) {
    const router = upnpRouter(gateway, service)
    if (/^[1-9]/.test(await router.externalAddress(signal).catch(() => ''))) return router
  }
  const last = services.at(-1)
  if (last === undefined) throw new Error('no service that maps ports')
  return upnpRouter(gateway, last)
}

function upnpRouter({ localAddress }: Gateway, service: Service): Router {
  const keyOf = (lease: Lease): Record<string, string | number> => ({
    NewRemoteHost: '',
    NewExternalPort: lease.externalPort,
    NewProtocol: lease.transport.toUpperCase(),
  })
  const map = async (lease: Lease, signal: AbortSignal, conflicts = 0): Promise<Lease> => {
    const values = {
      ...keyOf(lease),
      NewInternalPort: lease.port,
      NewInternalClient: localAddress,
      NewEnabled: 1,
      NewPortMappingDescription: 'muster',
      NewLeaseDuration: lease.seconds,
    }
    try {
      await call(service, 'AddPortMapping', values, signal)
      return lease
    } catch (error) {
      if ((error as Error).cause !== conflictCode || conflicts === otherPortsMax) throw error
      // The same ports at each start, so that a restarted agent takes over its own mappings.
      const drawn = createHash('sha256').update(`${localAddress} ${lease.port} ${conflicts}`).digest()
      return map({ ...lease, externalPort: 20_000 + (drawn.readUInt16BE() % 10_000) }, signal, conflicts + 1)
    }
  }
  return {
    protocol: 'UPnP',
    externalAddress: async (signal) =>
      element(await call(service, 'GetExternalIPAddress', {}, signal), 'NewExternalIPAddress'),
    map,
    unmap: async (lease, signal) => void (await call(service, 'DeletePortMapping', keyOf(lease), signal)),
  }
}

function searchRequest(version: number): Buffer {
  const target = `urn:schemas-upnp-org:device:InternetGatewayDevice:${version}`
  const headers = [`HOST: ${searchGroup}:${searchPort}`, 'MAN: "ssdp:discover"', 'MX: 1', `ST: ${target}`]
  return Buffer.from(['M-SEARCH * HTTP/1.1', ...headers, '', ''].join('\r\n'))
}

/** Where a search response says the description is; undefined unless that is on the gateway. */
export function locationIn(response: string, gateway: Gateway): URL | undefined {
  return onGateway(/^location: *(\S+)/im.exec(response)?.[1], undefined, gateway)
}

/** The services of a description that map ports, and are on the gateway. */
export function servicesIn(description: string, location: URL, gateway: Gateway): Service[] {
  const base = onGateway(element(description, 'URLBase'), undefined, gateway) ?? location
  return description
    .split('<service>')
    .flatMap((text) => {
      const type = element(text, 'serviceType')
      const control = onGateway(element(text, 'controlURL'), base, gateway)
      const maps = /^urn:schemas-upnp-org:service:WAN(IP|PPP)Connection:[12]$/.test(type)
      return maps && control !== undefined ? [{ type, control }] : []
    })
    .slice(0, 3)
}

function onGateway(text: string | undefined, base: URL | undefined, { address }: Gateway): URL | undefined {
  const url = text ? URL.parse(text, base?.href) : null
  return url?.protocol === 'http:' && url.hostname === address ? url : undefined
}

/** The text of the first element of this name; empty if there is none. */
function element(xml: string, name: string): string {
  return new RegExp(`[<:]${name}(?: [^<>]{0,200})?>([^<]{0,256})<`).exec(xml)?.[1]?.trim() ?? ''
}

function call(
  { type, control }: Service,
  action: string,
  values: Readonly<Record<string, string | number>>,
  signal: AbortSignal,
): Promise<string> {
  const soap = 'http://schemas.xmlsoap.org/soap'
  const fields = Object.entries(values).map(([name, value]) => `<${name}>${value}</${name}>`)
  const body = `<?xml version="1.0"?>
<s:Envelope xmlns:s="${soap}/envelope/" s:encodingStyle="${soap}/encoding/"><s:Body><u:${action} xmlns:u="${type}">${fields.join('')}</u:${action}></s:Body></s:Envelope>`
  return exchange(control, signal, { body, action: `"${type}#${action}"` })
}

/** One HTTP request, without a proxy or redirects. The `cause` of a refusal is its UPnP error code. */
async function exchange(
  url: URL,
  signal: AbortSignal,
  post?: { body: string; action: string },
): Promise<string> {
  const response = await sendRequest({
    url,
    agent: false,
    signal: AbortSignal.any([signal, AbortSignal.timeout(requestTimeoutMs)]),
    ...(post && {
      method: 'POST',
      body: post.body,
      headers: { 'Content-Type': 'text/xml; charset="utf-8"', SOAPAction: post.action },
    }),
  })
  const text = (await readBody(response, bodyBytesMax))?.toString('latin1')
  if (text === undefined) throw new Error('the response is too long')
  if (response.statusCode === 200) return text
  const code = /^\d+$/.exec(element(text, 'errorCode'))?.[0]
  throw new Error(`refused: ${code === undefined ? `HTTP status ${response.statusCode}` : `error ${code}`}`, {
    cause: code,
  })
}
