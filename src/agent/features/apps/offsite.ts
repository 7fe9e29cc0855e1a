import { headerOf, packOf, streamPack } from '../../../apps/pack.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { heldBy } from '../../../apps/record.ts'
import { blobsOf, bytesOf } from '../../../apps/release.ts'
import type { AppStore } from '../../../apps/store.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { backoffMs } from '../../../system/backoff.ts'
import { askedPauseMs } from '../../../system/refusal.ts'
import { monthOf } from '../../../system/time.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Coordinator } from './coordinator.ts'
import { type Library, offsiteName } from './library.ts'
import type { Memory } from './memory.ts'

const retries = { firstMs: 60_000, maxMs: 3_600_000 }

interface OffsiteInit extends Pick<AppPorts, 'offsite'>, Uses<'signal' | 'time'> {
  readonly coordinator: Pick<Coordinator, 'records' | 'released'>
  readonly library: Pick<Library, 'get'>
  readonly appStore: AppStore
  readonly memory: Memory
}

/**
 * Copies each running release to where the backups go: they name it, but do not contain it. It does so again each month,
 * because a bucket's lifecycle rule deletes by age.
 */
export function offsiteCopies({
  offsite,
  coordinator,
  library,
  appStore,
  memory,
  signal,
  time,
}: OffsiteInit): Controller {
  const failed = new Map<
    Hash,
    { readonly error: unknown; readonly count: number; readonly retryAt: number }
  >()
  const neededReleases = (): readonly Hash[] => [
    ...memory.announcement.held,
    ...coordinator.records.flatMap(heldBy),
  ]
  const monthsOf = (isKept: (release: Hash) => boolean): Record<Hash, string> =>
    Object.fromEntries(Object.entries(memory.kept.offsiteMonths).filter(([release]) => isKept(release)))
  const copy = async (app: string, name: string, release: string): Promise<void> => {
    const pack = await packOf(await library.get(release, blobsOf), appStore.read)
    const [month, bytes] = [monthOf(time), headerOf(pack).length + bytesOf(pack.chunks)]
    await offsite!.save(name, () => streamPack(pack, signal), bytes, signal)
    const needed = neededReleases()
    await memory.change({
      offsiteMonths: { ...monthsOf((id) => needed.includes(id)), [release]: month },
      ...(offsite!.retention && { offsiteFiles: [...filesWithout(name), { app, release, name }] }),
    })
  }
  const filesWithout = (name: string) => (memory.kept.offsiteFiles ?? []).filter((file) => file.name !== name)
  const prune = async (): Promise<void> => {
    const { retention } = offsite!
    if (retention === undefined || !memory.isCurrent) return
    const needed = neededReleases()
    const earlier = (memory.kept.offsiteFiles ?? []).filter(({ release }) => !needed.includes(release))
    for (const files of Map.groupBy(earlier, ({ app }) => app).values())
      for (const { name, release } of files.slice(0, -retention.count)) {
        await retention.remove(name)
        await memory.change({
          offsiteFiles: filesWithout(name),
          offsiteMonths: monthsOf((id) => id !== release),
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
      const due = coordinator.records.flatMap(({ name: app, running }) =>
        running === null || memory.kept.offsiteMonths[running.release] === monthOf(time)
          ? []
          : { app, ...running },
      )
      for (const id of failed.keys()) if (!due.some(({ release }) => release === id)) failed.delete(id)
      for (const { app, ...running } of due) {
        const { count = 0, retryAt = time.now() } = failed.get(running.release) ?? {}
        if (time.now() < retryAt) continue
        try {
          await copy(app, offsiteName(app, running), running.release)
          failed.delete(running.release)
        } catch (error) {
          // While one target fails, the other must still get every application.
          const pauseMs = Math.max(askedPauseMs(error), backoffMs(retries, count))
          failed.set(running.release, { error, count: count + 1, retryAt: time.now() + pauseMs })
        }
      }
      const failures = [...failed.values()].map(({ error }) => error)
      await prune().catch((error: unknown) => failures.push(error))
      if (failures.length > 0) throw failures[0]
      return undefined
    },
  }
}
