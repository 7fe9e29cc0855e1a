import { closeSync, constants, openSync } from 'node:fs'
import { isatty, ReadStream } from 'node:tty'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { diskAnswered } from '../../core/model/installer.ts'
import { orElse } from '../../core/model/or-else.ts'
import { sameData } from '../../core/model/same-data.ts'

const typedMax = 16

export interface ErasePromptInit {
  readonly tty: string | undefined
  readonly onTyped: () => void
  readonly onConfirmed: (disk: ErasableDisk) => void
}

/** Reads `erase`, or `erase 2`, from the keyboard. It listens only while the screen asks, and only for the disks on it. */
export class ErasePrompt {
  typed = ''
  readonly #init: ErasePromptInit
  #disks: readonly ErasableDisk[] = []
  #keyboard: ReadStream | undefined

  constructor(init: ErasePromptInit) {
    this.#init = init
  }

  offer(disks: readonly ErasableDisk[]): void {
    if (!sameData(disks, this.#disks)) this.typed = ''
    this.#disks = disks
    if (disks.length === 0) this.#keyboard?.destroy()
    else if (this.#keyboard?.destroyed !== false) this.#keyboard = orElse(() => this.#open(), undefined)
  }

  press(keys: string): void {
    for (const key of keys) {
      if (key === '\r' || key === '\n') this.#enter()
      else if (key === '\u007F' || key === '\b') this.typed = this.typed.slice(0, -1)
      else if (/[ -~]/.test(key)) this.typed = `${this.typed}${key}`.slice(0, typedMax)
    }
    this.#init.onTyped()
  }

  #enter(): void {
    const disk = diskAnswered(this.typed, this.#disks)
    this.typed = ''
    if (disk !== undefined) this.#init.onConfirmed(disk)
  }

  #open(): ReadStream | undefined {
    const descriptor = openSync(
      this.#init.tty ?? '',
      constants.O_RDONLY | constants.O_NOCTTY | constants.O_NONBLOCK,
    )
    if (!isatty(descriptor)) {
      closeSync(descriptor)
      return undefined
    }
    const keyboard = new ReadStream(descriptor).on('error', () => undefined)
    return keyboard.setRawMode(true).on('data', (keys) => this.press(keys.toString()))
  }
}
