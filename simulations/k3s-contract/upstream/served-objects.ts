import type { KubeObject, Objects, Place, Resource } from '../objects.ts'
import { ApiError, kinds } from '../objects.ts'
import type { Client } from './client.ts'
import { groupPath } from './client.ts'

/** The objects of a real API server, for the double's own controllers. */
export class ServedObjects implements Objects {
  readonly #client: Client

  constructor(client: Client) {
    this.#client = client
  }

  list(resource: Resource, namespace?: string): Promise<readonly KubeObject[]> {
    return this.#client.list(collectionOf({ resource, namespace }))
  }

  find(place: Place): Promise<KubeObject | undefined> {
    return this.#client.find(pathOf(place))
  }

  get(place: Place): Promise<KubeObject> {
    return this.#client.send('GET', pathOf(place))
  }

  create(place: Place, given: KubeObject): Promise<KubeObject> {
    return this.#client.send('POST', collectionOf(place), given)
  }

  /** `change` changes either the status or the rest. */
  async update(
    place: Place,
    change: (old: KubeObject) => KubeObject,
    seen?: KubeObject,
  ): Promise<KubeObject> {
    for (let old = seen ?? (await this.get(place)); ; old = await this.get(place)) {
      const changed = change(old)
      if (changed === old) return old
      try {
        return await this.#client.send(
          'PUT',
          pathOf(place) + (changed.status === old.status ? '' : '/status'),
          changed,
        )
      } catch (error) {
        if (!(error instanceof ApiError) || error.code !== 409) throw error
      }
    }
  }

  delete(place: Place): Promise<KubeObject> {
    return this.#client.send('DELETE', pathOf(place))
  }
}

function collectionOf({ resource, namespace }: Omit<Place, 'name'>): string {
  const scope = namespace === undefined ? '' : `/namespaces/${namespace}`
  return `${groupPath(kinds[resource].apiVersion)}${scope}/${resource}`
}

function pathOf(place: Place): string {
  return `${collectionOf(place)}/${place.name}`
}
