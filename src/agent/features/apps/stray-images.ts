import { namesInContainerd, repositoryOf } from '../../../apps/image-names.ts'
import type { AppPorts } from '../../../apps/ports.ts'
import { type AppRecord, heldBy } from '../../../apps/record.ts'
import type { Uses } from '../../runtime/feature.ts'
import type { Library } from './library.ts'

const freshMs = 10_000
const namedMax = 8

interface StrayImagesInit extends Pick<AppPorts, 'workloads'>, Uses<'time'> {
  readonly library: Pick<Library, 'index'>
}

/** Finds the images that an application's pods want and no release has. Only an operator's code may know them. */
export class StrayImages {
  readonly #init: StrayImagesInit
  readonly #found = new Map<string, readonly string[]>()
  #last = { task: '', at: 0 }

  constructor(init: StrayImagesInit) {
    this.#init = init
  }

  noteOn({ name }: AppRecord): string | undefined {
    const images = this.#found.get(name) ?? []
    if (images.length === 0) return undefined
    const more = images.length > namedMax ? `, and ${images.length - namedMax} more` : ''
    return `Its pods want images that the release lacks, and that an offline node cannot get. Add to app.yaml: images: [${images.slice(0, namedMax).join(', ')}]${more}`
  }

  /** What cannot be read leaves the last answer. */
  async look(records: readonly AppRecord[]): Promise<void> {
    const { time } = this.#init
    const settled = records.filter(({ step }) => step === 'running' || step === 'failed')
    const task = JSON.stringify(settled.map(({ name, serial }) => [name, serial]))
    if (task === this.#last.task && time.now() - this.#last.at < freshMs) return
    this.#last = { task, at: time.now() }
    for (const name of this.#found.keys())
      if (!settled.some((each) => each.name === name)) this.#found.delete(name)
    if (settled.length > 0) await this.#compare(settled, records).catch(() => undefined)
  }

  async #compare(settled: readonly AppRecord[], all: readonly AppRecord[]): Promise<void> {
    const { library, workloads } = this.#init
    const ids = all.flatMap((record) => [
      ...heldBy(record),
      ...(record.wanted ? [record.wanted.release] : []),
    ])
    const releases = await Promise.all([...new Set(ids)].map((id) => library.index(id)))
    const known = new Set(
      releases
        .flatMap(({ images }) => images)
        .flatMap(({ name, digest }) => [`${repositoryOf(name)}@${digest}`, ...namesInContainerd(name)]),
    )
    for (const { name, namespaces } of settled) {
      // The pods of k3s are there.
      const own = namespaces.filter((each) => each !== 'kube-system')
      const wanted = (await Promise.all(own.map((each) => workloads.imagesIn(each)))).flat()
      this.#found.set(
        name,
        [...new Set(wanted)].filter((image) => !known.has(namesInContainerd(image)[0] ?? '')),
      )
    }
  }
}
