import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { compareVersions } from '../../core/model/version.ts'
import type { Preloading, ProgramOptions, RunProgram } from '../../core/ports.ts'
import { messageOf } from '../../errors/index.ts'
import { exists, namesIn, readIfThere, writeDurably } from '../../system/files.ts'
import { readK3sFiles } from './disk.ts'
import type { K3sLayout } from './layout.ts'

export interface PreloadInit {
  readonly binary: string
  readonly version: string
  readonly layout: K3sLayout
  readonly exec: RunProgram
  /** Deletes what a power cut has left of an earlier unpacking. */
  readonly tidy: () => Promise<void>
}

/** What k3s notes of an archive that it has imported (k3s, pkg/agent/containerd/watcher.go). */
interface CacheEntry {
  readonly size: number
  readonly modTime: string
  readonly images: readonly string[]
}

/** With one of these, k3s does more with an archive than import it. A worker gets some of them from the servers. */
const importFlags = /(airgap-extra|embedded|system-default)-registry|container-runtime-endpoint|docker/

/** An SD card may need minutes. */
const timeoutMs = 600_000
const archiveLabel = 'io.muster.archive'

/**
 * Does what k3s would do at its first start, while the node still waits for its peers: unpacks k3s, and imports the
 * image archives with k3s' own containerd. k3s repeats whatever fails here.
 */
export class Preload implements Preloading {
  readonly #init: PreloadInit
  readonly #images: string
  readonly #abort = new AbortController()
  readonly #cache: Record<string, CacheEntry> = {}
  /** These two resolve with the reason of a failure. */
  readonly #unpacked: Promise<string | undefined>
  readonly #imported: Promise<string | undefined>
  #finished: Promise<string | undefined> | undefined

  constructor(init: PreloadInit) {
    this.#init = init
    this.#images = join(init.layout.agent, 'images')
    this.#unpacked = this.#unpack().then(() => undefined, messageOf)
    this.#imported = this.#unpacked.then(
      (failure) => failure ?? this.#import().then(() => undefined, messageOf),
    )
  }

  finish({ waits, flags }: Parameters<Preloading['finish']>[0]): Promise<string | undefined> {
    if (!waits) this.#abort.abort()
    return (this.#finished ??= this.#finish(flags).catch(messageOf))
  }

  async #finish(flags: readonly string[] | undefined): Promise<string | undefined> {
    const { root, config } = this.#init.layout
    const texts = [...(flags ?? []), ...(await readK3sFiles(root, config)).map(({ text }) => text)]
    const keepsImages = flags !== undefined && !texts.some((text) => importFlags.test(text))
    if (!keepsImages) this.#abort.abort()
    const failure = await this.#imported
    if (keepsImages && Object.keys(this.#cache).length > 0)
      await writeDurably(join(this.#images, '.cache.json'), JSON.stringify(this.#cache), 0o644)
    return this.#abort.signal.aborted ? this.#unpacked : failure
  }

  /** k3s unpacks itself for any of its programs. */
  async #unpack(): Promise<void> {
    const { binary, layout, tidy } = this.#init
    await tidy()
    await this.#run([binary, 'ctr', '--version'], { environment: { K3S_DATA_DIR: layout.data } })
  }

  async #import(): Promise<void> {
    const { layout, version } = this.#init
    const archives = (await namesIn(this.#images)).filter((name) =>
      /\.(tar|tar\.zst|tar\.gz|tgz)$/.test(name),
    )
    // Without this file, k3s imports all archives at every start.
    const isCached = (await readIfThere(join(this.#images, '.cache.json'))) === ''
    if (archives.length === 0 || !isCached || !pinsCachedImages(version)) return
    const programs = join(layout.data, 'data/current/bin')
    const state = await mkdtemp(join(tmpdir(), 'muster-preload-'))
    const [config, socket] = [join(state, 'config.toml'), join(state, 'socket')]
    const ended = new AbortController()
    const signal = AbortSignal.any([this.#abort.signal, ended.signal])
    await writeFile(config, containerdConfig)
    const flags = ['--config', config, '--root', join(layout.agent, 'containerd'), '--state', state]
    const containerd = this.#run([join(programs, 'containerd'), ...flags, '--address', socket], { signal })
      .then(() => ended.abort(new Error('containerd has exited')))
      .catch((error: unknown) => ended.abort(error))
    const ctr = (...words: readonly string[]): Promise<string> =>
      this.#run([join(programs, 'ctr'), '--address', socket, '--namespace', 'k8s.io', 'images', ...words], {
        signal,
      })
    try {
      while (!(await exists(socket))) await sleep(100, undefined, { signal })
      for (const [index, name] of archives.entries())
        await this.#importArchive(join(this.#images, name), `${index}`, ctr)
    } catch (error) {
      throw signal.aborted ? signal.reason : error
    } finally {
      ended.abort()
      await containerd
      await rm(state, { recursive: true, force: true })
    }
  }

  async #importArchive(
    path: string,
    label: string,
    ctr: (...words: readonly string[]) => Promise<string>,
  ): Promise<void> {
    const { size, mtimeMs } = await stat(path)
    await ctr('import', '--no-unpack', '--label', `${archiveLabel}=${label}`, path)
    const [, ...rows] = (await ctr('list', `labels."${archiveLabel}"==${label}`)).trim().split('\n')
    const images: string[] = []
    for (const [name = '', , digest] of rows.map((row) => row.split(/\s+/))) {
      if (name.includes('@')) continue
      // As k3s does, for pods that name an image by its digest.
      await ctr('tag', '--local', '--force', name, `${name.replace(/:[^:/]+$/, '')}@${digest}`)
      images.push(name)
    }
    const modTime = new Date(mtimeMs - (mtimeMs % 1_000)).toISOString()
    // containerd has synced each blob and its database.
    this.#cache[path.slice(this.#init.layout.root.length)] = { size, modTime, images }
  }

  /** The program gets k3s' umask, yields to the agent, and ends with the agent: containerd locks its database. */
  async #run(argv: readonly string[], options: ProgramOptions): Promise<string> {
    const script = 'umask 022; exec setpriv --pdeathsig KILL nice -n 5 "$@"'
    const result = await this.#init.exec(['sh', '-c', script, 'sh', ...argv], { timeoutMs, ...options })
    if (result.exitCode !== 0) throw new Error(result.stderr.trim().split('\n').at(-1))
    return result.stdout
  }
}

const containerdConfig = `version = 3
disabled_plugins = ['io.containerd.cri.v1.images', 'io.containerd.cri.v1.runtime', 'io.containerd.nri.v1.nri', 'io.containerd.internal.v1.opt']
`

/** Earlier versions would leave the images of a cached archive to the kubelet's garbage collection. */
function pinsCachedImages(version: string): boolean {
  return compareVersions(version, version.startsWith('v1.35.') ? 'v1.35.7' : 'v1.36.3') >= 0
}
