import { packOf, streamPack } from '../../../apps/pack.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { heldBy } from '../../../apps/record.ts'
import { blobsOf, bytesOf } from '../../../apps/release.ts'
import type { AppStore } from '../../../apps/store.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Coordinator } from './coordinator.ts'
import { type Library, offsiteName } from './library.ts'
import type { Memory } from './memory.ts'

interface OffsiteInit extends Pick<AppPorts, 'offsite'>, Uses<'signal'> {
  readonly coordinator: Pick<Coordinator, 'records' | 'released'>
  readonly library: Pick<Library, 'get'>
  readonly appStore: AppStore
  readonly memory: Memory
}

/** Copies each running release to where the backups go: they name it, but do not contain it. */
export function offsiteCopies({
  offsite,
  coordinator,
  library,
  appStore,
  memory,
  signal,
}: OffsiteInit): Controller {
  const copy = async (app: string, name: string, release: string): Promise<void> => {
    const pack = await packOf(await library.get(release, blobsOf), appStore.read)
    await offsite!.save(name, () => streamPack(pack, signal), bytesOf(pack.chunks), signal)
    const others = memory.kept.copiedOffsite.filter((id) => memory.announcement.held.includes(id))
    await memory.change({
      copiedOffsite: [...others, release],
      ...(offsite!.retention && { offsiteFiles: [...filesWithout(name), { app, release, name }] }),
    })
  }
  const filesWithout = (name: string) => (memory.kept.offsiteFiles ?? []).filter((file) => file.name !== name)
  const prune = async (): Promise<void> => {
    const { retention } = offsite!
    if (retention === undefined || !memory.isCurrent) return
    const needed = [...memory.announcement.held, ...coordinator.records.flatMap(heldBy)]
    const earlier = (memory.kept.offsiteFiles ?? []).filter(({ release }) => !needed.includes(release))
    for (const files of Map.groupBy(earlier, ({ app }) => app).values())
      for (const { name, release } of files.slice(0, -retention.count)) {
        await retention.remove(name)
        await memory.change({
          offsiteFiles: filesWithout(name),
          copiedOffsite: memory.kept.copiedOffsite.filter((id) => id !== release),
        })
      }
  }
  return {
    name: 'app-offsite',
    everyMs: 60_000,
    wakeup: coordinator.released,
    hangsAfterMs: 24 * 3_600_000,
    failure: { reason: 'AppNotCopied', what: 'cannot copy a release off-site' },
    async reconcile() {
      if (offsite === undefined) return 'done'
      const failures: unknown[] = []
      for (const { name, running } of coordinator.records) {
        if (running === null || memory.kept.copiedOffsite.includes(running.release)) continue
        // While one target fails, the other must still get every application.
        await copy(name, offsiteName(name, running), running.release).catch((error: unknown) =>
          failures.push(error),
        )
      }
      await prune().catch((error: unknown) => failures.push(error))
      if (failures.length > 0) throw failures[0]
      return undefined
    },
  }
}
