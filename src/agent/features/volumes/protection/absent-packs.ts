import { join } from 'node:path'
import type { AbsentPacks } from '../../../../core/model/volumes.ts'
import { exists } from '../../../../system/files.ts'
import { Locks } from '../work.ts'
import type { FileSource, Repository } from './repository.ts'

/** restic reads two packs at a time, some of them in several parts. */
const broughtMax = 3

/** Fetches the packs of a slim repository as they are read, and deletes them again. */
export function absentPacks(
  repository: Repository,
  sources: readonly FileSource[],
  signal: AbortSignal,
  makeRoom: AbsentPacks['makeRoom'] = async () => undefined,
): AbsentPacks {
  const [brought, locks] = [[] as string[], new Locks()]
  let known: ReadonlyMap<string, number> = new Map()
  const list = async (): Promise<ReadonlyMap<string, number>> => new Map(await repository.absent())
  return {
    list,
    makeRoom,
    forget: (name) => void repository.forgotten.add(name),
    bring: (name) =>
      locks.hold([name], signal, async () => {
        if (await exists(join(repository.path, name))) return
        if (!known.has(name)) known = await list()
        const bytes = known.get(name)
        if (bytes === undefined) return
        await repository.add([name, bytes], repository.catalog!, sources, signal)
        if (brought.push(name) > broughtMax) await repository.drop([brought.shift()!])
      }),
  }
}
