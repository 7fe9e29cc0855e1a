import { randomUUID } from 'node:crypto'
import { lstat, mkdir, mkdtempDisposable, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseJson } from '../../core/model/json.ts'
import type { OpenRepository, SnapshotJob, VolumeTools } from '../../core/model/volumes.ts'
import type { RunProgram } from '../../core/ports.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { namesIn, unlessMissing } from '../../system/files.ts'
import { inOwnUnit } from './own-unit.ts'
import { serveRepository } from './rest-server.ts'
import { writeFastKey } from './restic-key.ts'

const script = embeddedText(new URL('snapshot.sh', import.meta.url))

/** The first backup of a large volume takes hours. */
const timeoutMs = 24 * 3_600_000
const outputBytesMax = 4 * 1_024 * 1_024

/** Minor versions: Debian 12 has the oldest that works. */
const since = { supported: 14, sparse: 15, overwrite: 17 }
const exitCodes = { incomplete: 3, changed: 75, killed: 137 }

/** The script keeps the limit of a pause. Its unit's limit must not come first, even after a slow start. */
const startSeconds = 5
/** While pods are frozen. It is the agent's weight: more would starve the agent and k3s on a single core. */
const urgent = 'CPUWeight=200'
/** While no pod is frozen, etcd and the pods come first. Only BFQ and io.cost heed the weight, and mq-deadline only the class. */
const background = ['CPUWeight=20', 'IOWeight=20', 'MemoryHigh=50%']

/** Not for what pods wait for, such as a restore: a busy disk can starve this class. */
const idle = [...background, 'IOSchedulingClass=idle']

type Result = Awaited<ReturnType<RunProgram>>

export interface ResticInit {
  readonly run: RunProgram
  /** A directory in memory, for passwords. */
  readonly scratch: string
  /** restic then gets a unit of its own. */
  readonly hasSystemd: boolean
}

/** Runs restic. Each run holds a `flock` on its repository, which, unlike restic's own lock, ends with the process. */
export class Restic implements Omit<VolumeTools, 'users' | 'exec'> {
  readonly #init: ResticInit
  #minor: number | undefined

  constructor(init: ResticInit) {
    this.#init = init
  }

  async create(repository: OpenRepository, signal: AbortSignal): Promise<void> {
    if (!(await this.#has('supported'))) throw new Error(`restic is older than 0.${since.supported}`)
    await mkdir(repository.path, { recursive: true, mode: 0o700 })
    await this.#restic(repository, ['init'], signal)
    await writeFastKey(repository, await this.#restic(repository, ['--no-lock', 'cat', 'masterkey'], signal))
  }

  async snapshot(
    ...[jobs, { pause, isDraft, signal }]: Parameters<VolumeTools['snapshot']>
  ): ReturnType<VolumeTools['snapshot']> {
    const result = await this.#runScript(jobs, pause, signal)
    if (
      result.exitCode !== 0 &&
      /^Save\(.*(no space left on device|disk quota exceeded)/m.test(result.stderr)
    )
      throw new Error('no space left on device')
    if (result.exitCode === exitCodes.changed) return 'changed'
    if (pause && result.exitCode === exitCodes.killed) return 'too-slow'
    if (!(result.exitCode === exitCodes.incomplete && (isDraft || haveOnlyVanished(result))))
      outputOf('restic backup', result)
    const summaries = linesOf<{ snapshot_id: string; total_bytes_processed: number }>(
      result.stdout,
      'summary',
    )
    return Promise.all(
      jobs.map(async ({ repository }, index) => {
        const { snapshot_id: start = '-', total_bytes_processed: bytes = 0 } = summaries[index] ?? {}
        const id = (await namesIn(join(repository.path, 'snapshots'))).find((name) => name.startsWith(start))
        if (id === undefined) throw new Error('restic has saved no snapshot')
        return { id, bytes, ...(result.exitCode !== 0 && { isPartial: true }) }
      }),
    )
  }

  async canClone(parent: string): Promise<boolean> {
    try {
      await mkdir(parent, { recursive: true, mode: 0o700 })
      await using trial = await mkdtempDisposable(join(parent, 'trial-'))
      const file = join(trial.path, 'file')
      await writeFile(file, 'x')
      return (await this.#init.run(['cp', '--reflink=always', file, `${file}.copy`])).exitCode === 0
    } catch {
      return false
    }
  }

  async clone(...[jobs, { pause, signal }]: Parameters<VolumeTools['clone']>): Promise<boolean> {
    return (await this.#runScript(jobs, pause, signal)).exitCode === 0
  }

  async restore(
    ...[repository, { snapshot, target, base }, signal]: Parameters<VolumeTools['restore']>
  ): Promise<void> {
    await this.idle(repository.path, signal)
    const isUpdate =
      base !== undefined && (await this.#removeChanged(repository, [base, snapshot], target, signal))
    if (!isUpdate) await this.remove(target)
    const flags = [
      ...((await this.#has('sparse')) ? ['--sparse'] : []),
      ...(isUpdate ? ['--overwrite=if-changed', '--delete'] : []),
    ]
    await this.#restic(
      repository,
      ['--no-lock', '--quiet', 'restore', snapshot, '--target', target, ...flags],
      signal,
    )
    await this.#must(['sync', '--file-system', target])
  }

  async check(repository: OpenRepository, signal: AbortSignal): Promise<string | undefined> {
    const result = await this.#attempt(repository, ['--no-lock', '--quiet', 'check', '--read-data'], signal)
    if (result.exitCode === 0) return undefined
    const message = failureOf('restic check', result)
    if (/repository contains errors|LoadIndex returned errors/.test(result.stderr)) return message
    throw new Error(message)
  }

  /** Setting the access time also sets the ctime, which restic compares. */
  markChanged(directory: string, second: number): Promise<boolean> {
    return this.#onWritten(directory, second, ['touch', '-ach'])
  }

  /** Each change sets a ctime: that of the directory, if a name comes or goes. */
  async hasChanged(directory: string, second: number): Promise<boolean> {
    const first = ['find', directory, '-newerct', `@${second}`, '-print', '-quit']
    const { exitCode, stdout } = await this.#init.run(first, { timeoutMs })
    return exitCode !== 0 || stdout !== ''
  }

  flush(directory: string, second: number): Promise<boolean> {
    return this.#onWritten(directory, second, ['sync', '--data'])
  }

  /** A write sets both times. By the ctime alone, a marked file would be marked for ever. Files may vanish meanwhile. */
  async #onWritten(directory: string, second: number, command: readonly string[]): Promise<boolean> {
    const files = ['find', directory, '-type', 'f', '-newerct', `@${second}`, '-newermt', `@${second}`]
    const result = await this.#init.run([...files, '-exec', ...command, '{}', '+'], {
      timeoutMs,
      environment: { LC_ALL: 'C' },
    })
    return result.exitCode === 0 || haveOnlyVanished(result)
  }

  async keepListings(repository: OpenRepository, signal: AbortSignal): Promise<void> {
    await this.#restic(repository, ['--no-lock', '--quiet', 'stats', '--mode=raw-data'], signal)
  }

  async prune(repository: OpenRepository, spareBytes: number, signal: AbortSignal): Promise<void> {
    // Whatever is repacked must be copied to the holders again.
    const limits = ['--max-unused=25%', `--max-repack-size=${Math.max(0, Math.floor(spareBytes))}`]
    await this.#restic(repository, ['--quiet', 'prune', ...limits], signal)
  }

  async idle(path: string, signal: AbortSignal): Promise<void> {
    outputOf('flock', await this.#init.run(['flock', `${path}/.`, 'true'], { timeoutMs, signal }))
  }

  async thaw(): Promise<void> {
    const { scratch, run, hasSystemd } = this.#init
    if (hasSystemd) await run(['systemctl', 'stop', 'muster-volume-*.service'])
    for (const name of await namesIn(scratch)) {
      await this.#thaw(join(scratch, name))
      await rm(join(scratch, name), { recursive: true, force: true })
    }
  }

  async sizeOf(path: string): Promise<number> {
    // It fails if a file vanishes, but still prints the sum.
    return Number.parseInt((await this.#init.run(['nice', 'du', '-sxB1', path], { timeoutMs })).stdout) || 0
  }

  async remove(path: string): Promise<void> {
    await this.#must(['rm', '-rf', '--one-file-system', '--', path])
  }

  async #runScript(
    jobs: readonly (SnapshotJob & { readonly clone?: string })[],
    pause: Parameters<VolumeTools['snapshot']>[1]['pause'],
    signal: AbortSignal,
  ): Promise<Result> {
    await using work = await this.#workDirectory()
    await using run = new Run(work.path, signal)
    const [program, groups] = [join(work.path, 'snapshot.sh'), join(work.path, 'cgroups')]
    const { users = [], seconds = 0 } = pause ?? {}
    await writeFile(program, script)
    await writeFile(groups, users.map(({ cgroup }) => `${cgroup}\n`).join(''))
    const command = ['sh', program, 'bounded', groups, String(seconds)]
    for (const { repository, directory, parent, clone, mustRest } of jobs)
      command.push(
        repository.path,
        await run.prepare(repository),
        directory,
        clone ? `--clone=${clone}` : parent ? `--parent=${parent}` : '--force',
        mustRest ? 'rest' : '-',
      )
    const limits = [
      `RuntimeMaxSec=${seconds + startSeconds}`,
      'TimeoutStopSec=2',
      `ExecStopPost=/bin/sh ${program} thaw ${groups}`,
    ]
    await using ending = new AsyncDisposableStack()
    if (pause) ending.defer(() => this.#thaw(work.path))
    return await this.#runApart(
      command,
      run.signal,
      pause ? [urgent, ...limits] : jobs.some(({ mustRest }) => mustRest) ? background : idle,
    )
  }

  /**
   * restic would skip a changed file that has its old size and time, and leave two files linked that no longer are. Returns
   * whether all of those are gone.
   */
  async #removeChanged(
    repository: OpenRepository,
    snapshots: readonly string[],
    target: string,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (!(await this.#has('overwrite'))) return false
    const output = await this.#restic(
      repository,
      ['--no-lock', '--json', 'diff', '--metadata', ...snapshots],
      signal,
    ).catch(() => '')
    signal.throwIfAborted()
    if (linesOf(output, 'statistics').length === 0) return false
    for (const { path, modifier } of linesOf<{ path: string; modifier: string }>(output, 'change')) {
      if (!/[MTU]/.test(modifier) || (modifier === 'U' && path.endsWith('/'))) continue
      // JSON cannot spell a name that is not UTF-8.
      if (path.includes('\uFFFD') || !(await removeBelow(target, path, modifier === 'U'))) return false
    }
    return true
  }

  async #restic(repository: OpenRepository, words: readonly string[], signal: AbortSignal): Promise<string> {
    const result = await this.#attempt(repository, words, signal)
    return outputOf(`restic ${words.find((word) => !word.startsWith('-'))}`, result)
  }

  async #attempt(repository: OpenRepository, words: readonly string[], signal: AbortSignal): Promise<Result> {
    await using work = await this.#workDirectory()
    await using run = new Run(work.path, signal)
    const files = await run.prepare(repository)
    const flags = [`--repository-file=${files}.place`, `--password-file=${files}`, ...flagsOf(repository)]
    return await this.#runApart(
      ['flock', `${repository.path}/.`, 'restic', ...flags, ...words],
      run.signal,
      words.includes('check') ? idle : background,
    )
  }

  async #runApart(
    command: readonly string[],
    signal: AbortSignal,
    properties: readonly string[] = background,
  ): Promise<Result> {
    const { run, hasSystemd } = this.#init
    const options = { timeoutMs, outputBytesMax, signal }
    const { unit, command: wrapped } = inOwnUnit(command, properties)
    try {
      return await run(hasSystemd ? wrapped : command, options)
    } catch (error) {
      if (hasSystemd) await run(['systemctl', 'stop', unit])
      signal.throwIfAborted()
      throw error
    }
  }

  async #thaw(work: string): Promise<void> {
    await this.#init.run(['sh', join(work, 'snapshot.sh'), 'thaw', join(work, 'cgroups')])
  }

  async #workDirectory(): ReturnType<typeof mkdtempDisposable> {
    await mkdir(this.#init.scratch, { recursive: true, mode: 0o700 })
    return mkdtempDisposable(join(this.#init.scratch, 'run-'))
  }

  async #has(feature: keyof typeof since): Promise<boolean> {
    this.#minor ??= Number(/^restic 0\.(\d+)/.exec(await this.#must(['restic', 'version']))?.[1] ?? Infinity)
    return this.#minor >= since[feature]
  }

  async #must(command: readonly string[]): Promise<string> {
    return outputOf(command[0]!, await this.#init.run(command, { timeoutMs }))
  }
}

/** What one run of restic needs. It ends early if a pack that is elsewhere cannot be fetched or sent. */
class Run implements AsyncDisposable {
  readonly signal: AbortSignal
  readonly #work: string
  readonly #failed = new AbortController()
  readonly #servers = new AsyncDisposableStack()

  constructor(work: string, signal: AbortSignal) {
    this.#work = work
    this.signal = AbortSignal.any([signal, this.#failed.signal])
  }

  /** Removes the locks of killed runs. Returns a file with the password; `.place` and `.flags` beside it say the rest. */
  async prepare(repository: OpenRepository): Promise<string> {
    const { path, password, absent } = repository
    for (const name of await namesIn(join(path, 'locks')))
      await rm(join(path, 'locks', name), { force: true })
    const server = absent && (await serveRepository(path, absent, (error) => this.#failed.abort(error)))
    const file = join(this.#work, randomUUID())
    await writeFile(file, password, { mode: 0o600 })
    await writeFile(`${file}.place`, this.#servers.use(server)?.url ?? path, { mode: 0o600 })
    await writeFile(`${file}.flags`, flagsOf(repository).join('\n'))
    return file
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#servers.disposeAsync()
  }
}

/** restic caches the packs with listings. Each connection may have a pack on the disk that there is no room for. */
function flagsOf({ path, absent }: OpenRepository): readonly string[] {
  return absent ? [`--cache-dir=${join(path, 'cache')}`, '--option=rest.connections=2'] : ['--no-cache']
}

/** Follows no link. Returns whether the path was there. */
async function removeBelow(top: string, path: string, isOnlyIfLinked: boolean): Promise<boolean> {
  let place = top
  for (const name of path.split('/').filter(Boolean)) {
    if (name === '..' || (await unlessMissing(lstat(place)))?.isDirectory() !== true) return false
    place = join(place, name)
  }
  if (isOnlyIfLinked && (await unlessMissing(lstat(place)))?.nlink === 1) return true
  return rm(place, { recursive: true }).then(
    () => true,
    () => false,
  )
}

/** Whether every complaint is about a file that no longer exists. An older restic prints only the error's number. */
function haveOnlyVanished({ stderr }: Result): boolean {
  const lines = stderr
    .split('\n')
    .filter((line) => line !== '' && !line.includes('at least one source file could not be read'))
  return lines.length > 0 && lines.every((line) => /no such file or directory|"Err":2\b/i.test(line))
}

function linesOf<Line>(output: string, type: string): readonly Line[] {
  return output.split('\n').flatMap((text) => {
    const line = parseJson(text) as { readonly message_type?: string } | undefined
    return line?.message_type === type ? [line as Line] : []
  })
}

function outputOf(what: string, result: Result): string {
  if (result.exitCode === 0) return result.stdout
  throw new Error(failureOf(what, result))
}

function failureOf(what: string, { exitCode, stderr }: Result): string {
  const [line = ''] = stderr.trim().split('\n')
  const { message = line, error } = (parseJson(line) ?? {}) as {
    message?: string
    error?: { message?: string }
  }
  return `${what} failed: ${(error?.message ?? message).slice(0, 300) || `exit code ${exitCode}`}`
}
