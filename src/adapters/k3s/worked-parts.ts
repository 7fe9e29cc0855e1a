import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

const serverParts = ['k3s', 'etcd', 'api'] as const
export type ServerPart = (typeof serverParts)[number]

/** The parts that have worked in the running process of k3s. That process outlives the agent, so they are kept in /run. */
export class WorkedParts {
  readonly #path: string
  /** The process id, then the parts. Empty: none has worked. */
  #text: string | undefined

  constructor(root: string) {
    this.#path = join(root, '/run/muster/k3s-worked')
  }

  /** Adds the parts that work at this moment, and returns all. */
  async note(
    pid: number | undefined,
    works: Readonly<Record<ServerPart, boolean>> | undefined,
  ): Promise<readonly ServerPart[]> {
    this.#text ??= await readFile(this.#path, 'utf8').catch(() => '')
    const [owner, ...before] = this.#text.split(' ')
    const parts = serverParts.filter(
      (part) => works?.[part] === true || (Number(owner) === pid && before.includes(part)),
    )
    const text = pid === undefined || parts.length === 0 ? '' : [pid, ...parts].join(' ')
    if (text !== this.#text) {
      this.#text = text
      // Only the next agent needs the file, so a full /run must not fail the poll.
      await mkdir(dirname(this.#path), { recursive: true })
        .then(() => writeFile(this.#path, text))
        .catch(() => undefined)
    }
    return parts
  }
}
