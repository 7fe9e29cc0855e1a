import { constants } from 'node:fs'
import { access } from 'node:fs/promises'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'

/** How long the first questions wait for an answer: the record with which a node starts should name the version. */
const patienceMs = 20_000

/** Then it is asked again. At the first boot from a slow disk, what was read before makes the next answer faster. */
const answerMsMax = 60_000

/** The version of a k3s binary. It is asked in the background, and until it answers nobody waits for it twice. */
export class BinaryVersion {
  readonly #binary: string
  readonly #exec: RunProgram
  #question: Promise<string | undefined> | undefined
  #isSlow = false
  #said = ''

  constructor(binary: string, exec: RunProgram) {
    this.#binary = binary
    this.#exec = exec
  }

  /**
   * Empty: it has not answered yet. Undefined: there is no binary of k3s; the next call looks again. Throws ERR_PROGRAM if
   * it cannot be started.
   */
  async read(): Promise<string | undefined> {
    try {
      await access(this.#binary, constants.X_OK)
    } catch {
      return undefined
    }
    if (this.#question === undefined) {
      this.#question = this.#ask()
      // Perhaps nobody waits any more when it fails; the next call asks again.
      this.#question.catch(() => undefined)
    }
    return this.#isSlow ? this.#said : this.#wait(this.#question)
  }

  async #wait(question: Promise<string | undefined>): Promise<string | undefined> {
    let timer: NodeJS.Timeout | undefined
    const end = new Promise<string>((resolve) => {
      timer = setTimeout(() => {
        this.#isSlow = true
        resolve('')
      }, patienceMs)
    })
    try {
      return await Promise.race([question, end])
    } finally {
      clearTimeout(timer)
    }
  }

  async #ask(): Promise<string | undefined> {
    try {
      const { stdout } = await this.#exec([this.#binary, '--version'], { timeoutMs: answerMsMax })
      const version = /k3s version (\S+)/.exec(stdout)?.[1]
      if (version !== undefined) return (this.#said = version)
    } catch (error) {
      if (error instanceof MusterError && error.code === 'ERR_TIMEOUT') {
        this.#question = undefined
        return ''
      }
      this.#forget()
      throw error
    }
    this.#forget()
    return undefined
  }

  #forget(): void {
    this.#question = undefined
    this.#isSlow = false
  }
}
