import { recordLabel } from '../../../apps/places.ts'
import type { Ledger, Versioned } from '../../../apps/ports.ts'
import type { AppRecord } from '../../../apps/record.ts'
import type { AdminApi } from './admin-api.ts'

const secrets = '/api/v1/namespaces/kube-system/secrets'
const leases = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases'
const leaseName = 'muster-apps'

interface Stored {
  readonly metadata: { readonly resourceVersion: string }
  readonly data: { readonly record: string }
  readonly spec: { readonly holderIdentity?: string }
}

/** A record is a Secret, because it holds the site's values and the key to its secrets. */
export class KubeLedger implements Ledger {
  readonly #api: AdminApi

  constructor(api: AdminApi) {
    this.#api = api
  }

  async list(): Promise<readonly Versioned<AppRecord>[]> {
    return (await this.#api.list<Stored>(secrets, { labelSelector: recordLabel })).map(
      ({ metadata, data }) => ({
        value: JSON.parse(Buffer.from(data.record, 'base64').toString()) as AppRecord,
        version: metadata.resourceVersion,
      }),
    )
  }

  write(record: AppRecord, version: string): Promise<string> {
    const metadata = { name: `muster-app-${record.name}`, labels: { [recordLabel]: record.name } }
    return this.#put(
      secrets,
      metadata,
      { data: { record: Buffer.from(JSON.stringify(record)).toString('base64') } },
      version,
    )
  }

  async readLease(): Promise<Versioned<string>> {
    const lease = await this.#api.find<Stored>({ path: `${leases}/${leaseName}` })
    return { value: lease?.spec.holderIdentity ?? '', version: lease?.metadata.resourceVersion ?? '' }
  }

  writeLease(holderIdentity: string, version: string): Promise<string> {
    const renewTime = new Date().toISOString().replace('Z', '000Z')
    return this.#put(leases, { name: leaseName }, { spec: { holderIdentity, renewTime } }, version)
  }

  async #put(
    collection: string,
    metadata: { readonly name: string },
    content: object,
    resourceVersion: string,
  ): Promise<string> {
    const stored = await this.#api.send<Stored>(
      resourceVersion === ''
        ? { path: collection, method: 'POST', body: { metadata, ...content } }
        : {
            path: `${collection}/${metadata.name}`,
            method: 'PATCH',
            body: { metadata: { resourceVersion }, ...content },
          },
    )
    return stored.metadata.resourceVersion
  }
}
