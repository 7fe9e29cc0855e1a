import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { fieldsOf, itemsOf } from '../../core/model/json.ts'
import { JsonCache } from '../../system/json-cache.ts'
import { isStrangerDialable } from './public-dht-addresses.ts'

/** Servers come and go, and one that is left is enough. */
const serversMax = 32

/** The servers of the public DHT that responded last: the way in when the bootstrap servers are gone. */
export class KnownServers {
  readonly #directory: string
  readonly #bootstrap: string
  readonly #cache: JsonCache<unknown>
  #servers: readonly string[] | undefined

  constructor(directory: string, bootstrap: readonly string[]) {
    this.#directory = directory
    this.#bootstrap = bootstrap.toSorted().join(' ')
    this.#cache = new JsonCache(join(directory, 'dht-servers.json'))
  }

  async list(): Promise<readonly string[]> {
    if (this.#servers !== undefined) return this.#servers
    const { bootstrap, servers } = fieldsOf(await this.#cache.load())
    // Other bootstrap servers may lead into another DHT, such as a private one.
    return bootstrap === this.#bootstrap ? itemsOf(servers).map(String).filter(isStrangerDialable) : []
  }

  async add(addresses: Iterable<string>): Promise<void> {
    const newestFirst = new Set([...[...addresses].toReversed(), ...(await this.list())])
    this.#servers = [...newestFirst].filter(isStrangerDialable).slice(0, serversMax)
    await mkdir(this.#directory, { recursive: true }).catch(() => undefined)
    await this.#cache.save({ bootstrap: this.#bootstrap, servers: this.#servers })
  }
}
