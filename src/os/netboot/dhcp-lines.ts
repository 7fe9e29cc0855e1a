import { netbootFile } from '../model/layout.ts'
import type { Architecture } from '../model/manifest.ts'
import { clientTypes } from './proxy-dhcp.ts'

/** TCP for downloads, and UDP for the installer's search, which `netboot.sh` names too. */
export const netbootPort = 4_712

/** What to add to the network's DHCP server for firmware that ignores a proxy. */
export function dhcpLines(address: string, architecture: Architecture): string {
  const url = `http://${address}:${netbootPort}/${netbootFile}`
  const { PXE, HTTP } = clientTypes[architecture]
  const lines = [
    ...PXE.map((type) => `dhcp-match=set:muster-pxe,option:client-arch,${type}`),
    `dhcp-boot=tag:muster-pxe,${netbootFile},,${address}`,
    ...HTTP.map((type) => `dhcp-match=set:muster-http,option:client-arch,${type}`),
    'dhcp-option-force=tag:muster-http,60,HTTPClient',
    `dhcp-boot=tag:muster-http,${url}`,
  ]
  return `If a machine's firmware ignores this server, set these in the network's DHCP server:
  PXE:        next server ${address}, boot file ${netbootFile}
  HTTP boot:  vendor class (option 60) HTTPClient, boot file ${url}
For dnsmasq:
${lines.map((line) => `  ${line}\n`).join('')}`
}
