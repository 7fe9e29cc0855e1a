import { join } from 'node:path'
import { policyOf } from '../../../../core/backups/volume-policy.ts'
import type { LocalVolume, VolumeUser } from '../../../../core/model/volumes.ts'
import { JsonCache } from '../../../../system/json-cache.ts'
import { failure, faultOf, Locks } from '../work.ts'
import type { Parts } from './parts.ts'

interface Hook {
  readonly claim: string
  readonly container: string
  readonly command: string
}

/** Runs the commands that claims name for before and after a backup. The second also runs after a failure or a restart. */
export class Hooks {
  readonly #parts: Parts
  readonly #owed = new Set<Hook>()
  readonly #saved: JsonCache<readonly Hook[]>
  readonly #saving = new Locks()

  constructor(parts: Parts) {
    this.#parts = parts
    this.#saved = new JsonCache(join(parts.store.path, 'hooks.json'))
  }

  /** Runs what an earlier agent has left. Its containers may be gone. */
  async catchUp(): Promise<void> {
    for (const hook of (await this.#saved.load()) ?? []) await this.#run('post', hook).catch(() => undefined)
    await this.#save()
  }

  async around<T>(
    [volume, ...others]: readonly LocalVolume[],
    users: readonly VolumeUser[],
    task: () => Promise<T>,
  ): Promise<T> {
    if (volume === undefined) return task()
    const { pre, post } = policyOf(volume.annotations)
    const container = pre || post ? await this.#containerOf(volume, users) : undefined
    if (container === undefined) return this.around(others, users, task)
    const after = { claim: volume.claim, container, command: post }
    this.#owed.add(after)
    try {
      await this.#save()
      await this.#run('pre', { ...after, command: pre })
      return await this.around(others, users, task)
    } finally {
      try {
        await this.#run('post', after)
      } finally {
        this.#owed.delete(after)
        await this.#save()
      }
    }
  }

  /** Undefined if no container uses the volume. */
  async #containerOf(
    { name, claim, node, annotations }: LocalVolume,
    users: readonly VolumeUser[],
  ): Promise<string | undefined> {
    const { container } = policyOf(annotations)
    const own = users.filter(({ volumes }) => volumes.includes(name))
    const running = own
      .flatMap(({ containers }) => containers)
      .filter(({ volumes }) => volumes.includes(name))
    if (running.length === 0 || (container === '' && running.length <= own.length)) return running[0]?.id
    const id =
      container &&
      (await this.#parts.objects.containerId(
        node,
        own.map(({ uid }) => uid),
        container,
      ))
    if (id) return id
    throw failure(
      container ? `no pod of ${claim} has a container ${container}` : `several containers mount ${claim}`,
      'Name the one for its hooks in the annotation muster/backup-container.',
    )
  }

  async #run(which: 'pre' | 'post', { claim, container, command }: Hook): Promise<void> {
    if (command === '') return
    await this.#parts.tools.exec(container, command).catch((error: unknown) => {
      throw failure(
        `the hook muster/backup-${which} of ${claim} failed: ${faultOf(error).detail}`,
        'Try its command with `kubectl exec`.',
      )
    })
  }

  #save(): Promise<void> {
    return this.#saving.hold([''], this.#parts.signal, () => this.#saved.save([...this.#owed]))
  }
}
