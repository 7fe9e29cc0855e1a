import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MusterError, usage } from '../errors/index.ts'
import { replaceFileSync } from '../system/files.ts'
import { isAlive, type ProcessReference, referenceTo } from './processes.ts'

/** Fields that the state of every kind of lab has. */
export interface NamedState {
  readonly name: string
  readonly directory: string
}

/** In the directory of a lab that is being created: the process that does it. */
const makerFile = 'maker.json'

const namePattern = /^[a-z0-9][a-z0-9-]{0,31}$/

/** Where one kind of lab stores its state: one directory per lab, named like the lab, with one JSON document. */
export class StateHome<State extends NamedState> {
  readonly #prefix: string
  readonly #variable: string
  readonly #file: string

  /** The labs are in `/tmp/PREFIX-UID`, or where the environment variable says. FILE is the name of the document. */
  constructor(prefix: string, variable: string, file: string) {
    this.#prefix = prefix
    this.#variable = variable
    this.#file = file
  }

  /** Directory of this user's labs. In `/tmp`, because disks and logs are too large for a runtime directory. */
  directory(): string {
    const uid = process.getuid?.() ?? 0
    return process.env[this.#variable] ?? join(tmpdir(), `${this.#prefix}-${uid}`)
  }

  /** Creates the user's directory for labs. Throws ERR_STATE_UNREADABLE if it belongs to another user. */
  claim(): string {
    mkdirSync(this.directory(), { recursive: true, mode: 0o700 })
    return this.#own()
  }

  /** The directory. Throws if another user owns it: its documents name programs to run and processes to kill. */
  #own(): string {
    const path = this.directory()
    const found = lstatSync(path, { throwIfNoEntry: false })
    if (found !== undefined && (!found.isDirectory() || found.uid !== process.getuid?.()))
      throw new MusterError('ERR_STATE_UNREADABLE', { path, detail: 'it belongs to another user' })
    return path
  }

  /** Creates the directory of a new lab. Returns false if it exists: another process was faster. */
  create(name: string): boolean {
    const directory = this.directoryOf(name)
    // It gets its name only with the maker in it, or another process would take it for a leftover.
    const part = join(this.claim(), `.${name}.${process.pid}`)
    rmSync(part, { recursive: true, force: true })
    // Recursive, because the end of another lab may just have removed the parent directory.
    mkdirSync(part, { recursive: true, mode: 0o700 })
    writeFileSync(join(part, makerFile), JSON.stringify(referenceTo(process.pid)))
    try {
      renameSync(part, directory)
      return true
    } catch (error) {
      rmSync(part, { recursive: true, force: true })
      if (!['EEXIST', 'ENOTEMPTY'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
      return false
    }
  }

  /** The lab has been created. */
  created(name: string): void {
    rmSync(join(this.directoryOf(name), makerFile), { force: true })
  }

  /** Whether a process is creating this lab now. */
  isBeingMade(name: string): boolean {
    try {
      const text = readFileSync(join(this.directoryOf(name), makerFile), 'utf8')
      return isAlive(JSON.parse(text) as ProcessReference)
    } catch {
      return false
    }
  }

  /** Removes the directory if it is empty, unless the environment variable names it. Other labs may be starting. */
  release(): void {
    if (process.env[this.#variable] !== undefined) return
    try {
      rmdirSync(this.directory())
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOTEMPTY' && code !== 'ENOENT') throw error
    }
  }

  /** Directory of one lab. Throws ERR_USAGE for an invalid name. */
  directoryOf(name: string): string {
    if (!namePattern.test(name)) {
      throw usage(`'${name}' is not a valid lab name: use up to 32 of a-z, 0-9 and -`)
    }
    return join(this.directory(), name)
  }

  /** Sorted names of the labs that have a directory. */
  names(): string[] {
    try {
      return readdirSync(this.#own(), { withFileTypes: true })
        .filter((entry) => entry.isDirectory() && namePattern.test(entry.name))
        .map((entry) => entry.name)
        .toSorted()
    } catch {
      return []
    }
  }

  /** The names of the labs, as part of a message. */
  list(): string {
    return this.names().join(', ') || 'none'
  }

  /** State of a lab; undefined if there is none. Throws ERR_STATE_UNREADABLE if it belongs to another user. */
  load(name: string): State | undefined {
    this.#own()
    try {
      return JSON.parse(readFileSync(join(this.directoryOf(name), this.#file), 'utf8')) as State
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
  }

  /**
   * Creates the directory of a lab's next machine, and returns its number. Two processes may do so at the same time: each
   * gets another number.
   */
  addDirectory(state: State, letter: 'h' | 'm', first: number, last: number): number | undefined {
    for (let index = first; index <= last; index++) {
      try {
        mkdirSync(join(state.directory, `${letter}${index}`), { mode: 0o700 })
        return index
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
      }
    }
    return undefined
  }

  /** Replaces the state on disk atomically, so that a reader never sees half of it. */
  save(state: State): void {
    const path = join(state.directory, this.#file)
    const text = `${JSON.stringify(state, undefined, 2)}\n`
    replaceFileSync(path, (part) => writeFileSync(part, text, { mode: 0o600 }), `${path}.${process.pid}`)
  }
}
