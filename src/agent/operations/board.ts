import { apiVersion } from '../../api/resources.ts'
import type { OperationItem, OperationList } from '../../api/site-resources.ts'
import { type Blocker, blockerOf, type Next, type OperationKind, waits } from './table.ts'

type Source = () => readonly OperationItem[] | Promise<readonly OperationItem[]>

/** Features report their long operations here, and ask whom they must wait for. Each keeps its own records. */
export class OperationBoard {
  readonly #sources = new Map<OperationKind, Source>()

  report(kind: OperationKind, source: Source): void {
    this.#sources.set(kind, source)
  }

  async list(kinds: readonly OperationKind[] = [...this.#sources.keys()]): Promise<OperationList> {
    const items: OperationItem[] = []
    const unknown: OperationKind[] = []
    for (const kind of kinds)
      try {
        items.push(...((await this.#sources.get(kind)?.()) ?? []))
      } catch {
        unknown.push(kind)
      }
    return { apiVersion, kind: 'OperationList', items, unknown }
  }

  /** Only an application waits for records that cannot be read. It needs the Kubernetes API, which a reboot may repair. */
  async blockerOf(next: Next, waitedMs = 0): Promise<Blocker | undefined> {
    const { items, unknown } = await this.list(waits[next.kind].map(({ kind }) => kind))
    if (next.kind === 'app' && unknown.length > 0)
      return { title: 'the record of volume moves, which cannot be read', limitMs: Infinity }
    return blockerOf(next, items, waitedMs)
  }
}
