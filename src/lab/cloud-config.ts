import { parseDocument } from 'yaml'
import type { Admission } from '../core/model/access.ts'

/** Values for the cloud-config that all hosts of a lab share. */
export interface CloudConfigValues {
  readonly token: string
  readonly expect: number
  readonly controlPlane: number
  readonly mdns: boolean
  /** Addresses to ask first, for example `10.77.0.1`. */
  readonly peers: readonly string[]
  /** Who may join. Without it and without a voucher: everybody with the token. */
  readonly admission?: Admission
  readonly voucher?: string
  /** More lines below `muster:`. */
  readonly more?: string
}

/** A line below `bootstrap:`. A lab's switch forwards at once, so a single machine need not listen for a minute. */
export function shortListening(expect: number): string {
  return expect === 1 ? '    delay: 10s\n' : ''
}

/** The cloud-config of a lab, the same for every host. */
export function labCloudConfig(values: CloudConfigValues): string {
  const discovery = values.mdns ? '' : '  discovery:\n    mdns: false\n    beacon: false\n'
  const peers = values.peers.length === 0 ? '' : `  peers: [${values.peers.join(', ')}]\n`
  const { voucher, admission = voucher === undefined ? 'open' : undefined } = values
  const access = Object.entries({ admission, voucher }).flatMap(([key, value]) =>
    value === undefined ? [] : [`  ${key}: ${value}\n`],
  )
  return `#cloud-config
# The same file on every machine of this lab.
muster:
  token: ${values.token}
${access.join('')}  bootstrap:
    expect: ${values.expect}
${shortListening(values.expect)}  control_plane: ${values.controlPlane}
${discovery}${peers}${values.more ?? ''}`
}

/** The same file without `admission` and `voucher`: all that an outsider with a leaked token has. */
export function withTokenAlone(cloudConfig: string): string {
  const document = parseDocument(cloudConfig)
  for (const key of ['admission', 'voucher']) document.deleteIn(['muster', key])
  return document.toString({ lineWidth: 0 })
}
