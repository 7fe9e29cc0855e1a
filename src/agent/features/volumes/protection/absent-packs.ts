import type { AbsentPacks } from '../../../../core/model/volumes.ts'
import type { RepositoryFile } from './catalog.ts'
import type { FileSource, Repository } from './repository.ts'

/** restic reads two packs at a time, some of them in several parts. */
const broughtMax = 4

/** Fetches the packs of a slim repository as they are read, and deletes them again. */
export function absentPacks(
  repository: Repository,
  sources: readonly FileSource[],
  signal: AbortSignal,
  makeRoom: AbsentPacks['makeRoom'] = async () => undefined,
): AbsentPacks {
  const brought = new Map<string, Promise<void>>()
  let known: ReadonlyMap<string, number> = new Map()
  const list = async (): Promise<ReadonlyMap<string, number>> => new Map(await repository.absent())
  const fetch = async (name: string): Promise<void> => {
    if (!known.has(name)) known = await list()
    const bytes = known.get(name)
    if (bytes === undefined) return
    await repository.add([name, bytes] satisfies RepositoryFile, repository.catalog!, sources, signal)
    const old = [...brought.keys()].slice(0, -broughtMax).filter((one) => known.has(one) && one !== name)
    for (const one of old) brought.delete(one)
    if (old.length > 0) await repository.drop(old)
  }
  return {
    list,
    makeRoom,
    forget: (name) => void repository.forgotten.add(name),
    async bring(name) {
      const running = brought.get(name) ?? fetch(name)
      brought.set(name, running)
      await running
    },
  }
}
