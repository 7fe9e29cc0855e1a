import { constants } from 'node:fs'
import { access } from 'node:fs/promises'
import type { RunProgram } from '../../core/ports.ts'
import { MusterError } from '../../errors/index.ts'

/** How long the first callers wait for a result, so that a node's first record usually includes the version. */
const firstWaitMs = 20_000

/** Timeout of one attempt. On a first boot from a slow disk, the page cache makes the next attempt faster. */
const queryTimeoutMs = 60_000

/** The version of a k3s binary. It is queried in the background; after one slow wait, callers no longer block on it. */
export class BinaryVersion {
  readonly #binary: string
  readonly #exec: RunProgram
  #pending: Promise<string | undefined> | undefined
  #isSlow = false
  #version = ''

  constructor(binary: string, exec: RunProgram) {
    this.#binary = binary
    this.#exec = exec
  }

  /**
   * Empty: no result yet. Undefined: there is no k3s binary; the next call checks again. Throws ERR_PROGRAM if it
   * cannot be started.
   */
  async read(): Promise<string | undefined> {
    try {
      await access(this.#binary, constants.X_OK)
    } catch {
      return undefined
    }
    if (this.#pending === undefined) {
      this.#pending = this.#query()
      // It may fail after all callers have stopped waiting. The next call retries.
      this.#pending.catch(() => undefined)
    }
    return this.#isSlow ? this.#version : this.#wait(this.#pending)
  }

  async #wait(pending: Promise<string | undefined>): Promise<string | undefined> {
    let timer: NodeJS.Timeout | undefined
    const end = new Promise<string>((resolve) => {
      timer = setTimeout(() => {
        this.#isSlow = true
        resolve('')
      }, firstWaitMs)
    })
    try {
      return await Promise.race([pending, end])
    } finally {
      clearTimeout(timer)
    }
  }

  async #query(): Promise<string | undefined> {
    try {
      const { stdout } = await this.#exec([this.#binary, '--version'], { timeoutMs: queryTimeoutMs })
      const version = /k3s version (\S+)/.exec(stdout)?.[1]
      if (version !== undefined) return (this.#version = version)
    } catch (error) {
      if (error instanceof MusterError && error.code === 'ERR_TIMEOUT') {
        this.#pending = undefined
        return ''
      }
      this.#forget()
      throw error
    }
    this.#forget()
    return undefined
  }

  #forget(): void {
    this.#pending = undefined
    this.#isSlow = false
  }
}
