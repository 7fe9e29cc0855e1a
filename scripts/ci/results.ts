import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { orElse } from '../../src/core/model/or-else.ts'
import type { Part } from './parts.ts'

interface Result {
  /** Digest of the part's command and of the files that it may depend on. */
  readonly code: string
  readonly hasPassed: boolean
  readonly seconds: number
}

/** Nothing imports such a file, so it matters only to the part that runs it. */
const testFile = /\.(spec|system|lab|vm)\.ts$/

/** The last result of each part of `npm run test:long`, so that a run can be resumed. */
export class Results {
  readonly #top: string
  readonly #directory: string
  /** Read once: an edit during the run must not pass for tested. */
  readonly #digests: readonly (readonly [path: string, digest: string])[]

  constructor(top: string) {
    this.#top = top
    this.#directory = join(top, '.cache/long')
    this.#digests = this.#readDigests()
  }

  hasPassed(part: Part): boolean {
    const result = this.#read(part)
    return result?.hasPassed === true && result.code === codeOf(part, this.#digests)
  }

  /** One line about the part's last run. */
  describe(part: Part): string {
    const result = this.#read(part)
    const name = part.name.padEnd(32)
    if (result === undefined) return `${name}never ran`
    const where = result.code === codeOf(part, this.#digests) ? '' : ', on other code'
    return `${name}${result.hasPassed ? 'passed' : 'FAILED'} in ${result.seconds} s${where}`
  }

  save(part: Part, hasPassed: boolean, seconds: number): void {
    const code = codeOf(part, this.#digests)
    const result: Result = {
      code: code === codeOf(part, this.#readDigests()) ? code : 'edited',
      hasPassed,
      seconds,
    }
    mkdirSync(this.#directory, { recursive: true })
    writeFileSync(join(this.#directory, `${part.name}.json`), JSON.stringify(result))
  }

  #read({ name }: Part): Result | undefined {
    return orElse(
      () => JSON.parse(readFileSync(join(this.#directory, `${name}.json`), 'utf8')) as Result,
      undefined,
    )
  }

  #readDigests(): (readonly [string, string])[] {
    const words = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
    return execFileSync('git', words, { cwd: this.#top, encoding: 'utf8' })
      .split('\0')
      .filter((path) => statSync(join(this.#top, path), { throwIfNoEntry: false })?.isFile())
      .toSorted()
      .map((path) => [path, hash('sha256', readFileSync(join(this.#top, path)))])
  }
}

function codeOf({ argv, files = [] }: Part, digests: readonly (readonly [string, string])[]): string {
  return hash(
    'sha256',
    JSON.stringify([argv, digests.filter(([path]) => !testFile.test(path) || files.includes(path))]),
  )
}
