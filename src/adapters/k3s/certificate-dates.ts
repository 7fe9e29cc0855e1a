import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import type { CertificateDates } from '../../core/model/time-ports.ts'
import { namesIn } from '../../system/files.ts'
import { readPolled } from '../../system/polled-files.ts'
import type { K3sLayout } from './layout.ts'

/** Where a server has certificates, below `server/tls`. The API server uses the last one to call itself. */
const serverDirectories = ['', 'etcd', 'kube-controller-manager', 'kube-scheduler', 'temporary-certs']

/** A server's copy of the Secret with the certificate of port 6443. */
const servingCopy = 'dynamic-cert.json'

/** Reads the validity of all certificates of k3s. A file is parsed again only if it has changed. */
export class CertificateReader {
  readonly #layout: K3sLayout
  #parsed = new Map<string, CertificateDates | undefined>()

  constructor(layout: K3sLayout) {
    this.#layout = layout
  }

  /** Leaves out what is not a certificate: k3s may be writing it. */
  async read(): Promise<readonly CertificateDates[]> {
    const { tls, agent } = this.#layout
    const parsed = new Map<string, CertificateDates | undefined>()
    for (const directory of [...serverDirectories.map((name) => join(tls, name)), agent]) {
      for (const name of await namesIn(directory)) {
        if (!name.endsWith('.crt') && name !== servingCopy) continue
        const path = join(directory, name)
        const text = (await readPolled(path)) ?? ''
        const key = `${path}\n${text}`
        parsed.set(key, this.#parsed.get(key) ?? datesOf(path, text))
      }
    }
    this.#parsed = parsed
    return [...parsed.values()].filter((dates) => dates !== undefined)
  }
}

function datesOf(path: string, text: string): CertificateDates | undefined {
  try {
    const isServing = path.endsWith(servingCopy)
    const { ca, validFromDate, validToDate } = new X509Certificate(
      isServing ? certificateIn(JSON.parse(text)) : text,
    )
    const kind = isServing ? 'serving' : ca ? 'authority' : 'leaf'
    return { path, kind, fromMs: validFromDate.getTime(), untilMs: validToDate.getTime() }
  } catch {
    return undefined
  }
}

/** The PEM text in a TLS Secret; empty if it has none. */
export function certificateIn(secret: unknown): string {
  const data = (secret as { readonly data?: Readonly<Record<string, string>> } | undefined)?.data
  return Buffer.from(data?.['tls.crt'] ?? '', 'base64').toString()
}
