// The build and the applier of applications, with real Helm, on a real API. There are no nodes, so no image is pulled.
import { mkdtempSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runProgram } from '../../src/adapters/exec.ts'
import { HelmParts } from '../../src/adapters/k3s/apps/parts.ts'
import { KubeWorkloads } from '../../src/adapters/k3s/apps/workloads.ts'
import { Applier, type ApplierInit } from '../../src/agent/features/apps/applier.ts'
import { Diffs } from '../../src/agent/features/apps/diffs.ts'
import { Wakeup } from '../../src/agent/runtime/controller.ts'
import { admit } from '../../src/apps/admit.ts'
import { HelmProgram } from '../../src/apps/helm.ts'
import { type AppRecord, isFinal, rollbackTarget } from '../../src/apps/record.ts'
import type { AppRelease } from '../../src/apps/release.ts'
import type { AppAction, SignedAppRequest } from '../../src/apps/request.ts'
import { AppStore } from '../../src/apps/store.ts'
import { draftOf } from '../../src/client/apps/build.ts'
import { readAppFile } from '../../src/config/app-file.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { realTime } from '../../src/system/time.ts'
import type { ApiServer } from './api-server.ts'
import { boardOf } from './operations.ts'

const situation = {
  networkId: 'n',
  history: '0',
  operators: ['key'],
  nodes: [],
  coordinator: 'a',
  window: null,
}

/** One application. */
export class AppSite {
  /** What the builds have said. */
  readonly said: string[] = []
  /** The causes for which the applier has started a step again. */
  readonly retries: string[] = []
  record: AppRecord | undefined
  /** Runs in place of Helm. */
  program: string
  readonly #server: ApiServer
  readonly #directory: string
  readonly #store: Promise<AppStore>
  readonly #releases = new Map<string, AppRelease>()
  #serial = 0

  constructor(server: ApiServer) {
    this.#server = server
    this.program = server.programs.helm
    this.#directory = mkdtempSync(join(server.root, 'site-'))
    this.#store = AppStore.open(this.#directory)
  }

  /** @param path of an app.yaml */
  async build(path: string): Promise<AppRelease> {
    const { value: file, diagnostics } = readAppFile({ path, text: readFileSync(path, 'utf8') })
    if (file === undefined) throw new Error(JSON.stringify(diagnostics))
    const { helm, kubectl } = this.#server.programs
    const build = {
      directory: dirname(path),
      scratch: this.#directory,
      store: await this.#store,
      architectures: [],
      environment: { PATH: dirname(kubectl) },
      signal: new AbortController().signal,
      say: (line: string) => void this.said.push(line),
    }
    const { gitVersion: kubeVersion } = await this.#server.api.send<{ gitVersion: string }>({
      path: '/version',
    })
    const { index, images } = await draftOf(
      { ...build, file, version: file.version!, kubeVersion, helm: [helm] },
      build,
    )
    const described = images.map(({ name }) => ({ name, digest: digestOf(name), platforms: {} }))
    const release = { ...index, images: described, id: sha256(JSON.stringify(index)), signer: '' }
    this.#releases.set(release.id, release)
    return release
  }

  apply(release: AppRelease, values: Readonly<Record<string, string>> = {}): Promise<AppRecord> {
    return this.#serve(this.#admit(release.name, applying(release, values)))
  }

  rollBack(): Promise<AppRecord> {
    const { release } = rollbackTarget(this.record!)!
    return this.#serve(this.#admit(this.record!.name, { kind: 'rollback', release }))
  }

  remove(): Promise<AppRecord> {
    return this.#serve(this.#admit(this.record!.name, { kind: 'remove' }))
  }

  /** One line for each object. */
  async diff(release: AppRelease): Promise<readonly string[]> {
    const value = this.#admit(release.name, applying(release, {}))
    const diffs = new Diffs({
      ...(await this.#init()),
      coordinator: { admit: async () => ({ value, version: '' }) },
    })
    for (;;) {
      const diff = await diffs.ask({ kind: 'request', signature: '' } as SignedAppRequest)
      if (diff !== 'pending')
        return diff.items.map(({ action, object, fields }) => [`${action} ${object}`, ...fields].join('; '))
    }
  }

  #admit(name: string, action: AppAction): AppRecord {
    const request = { networkId: 'n', name, serial: ++this.#serial, backsUp: false, action }
    const release = action.kind === 'apply' ? this.#releases.get(action.release) : undefined
    const records = this.record ? [this.record] : []
    const authority = {
      ...situation,
      records,
      highestSerial: () => 0,
      crypto: { verifyOperator: () => true },
    }
    return admit({ kind: 'request', request, signer: 'key', signature: '' }, release, authority)
  }

  async #serve(record: AppRecord): Promise<AppRecord> {
    this.record = record
    const applier = new Applier(await this.#init())
    for (; !isFinal(this.record.step); await sleep(50))
      await applier.reconcile({ progress: () => undefined, pause: (ms) => sleep(ms) })
    return this.record
  }

  async #init(): Promise<ApplierInit> {
    const { api, kubeconfig } = this.#server
    const { signal } = new AbortController()
    const store = await this.#store
    const index = async (id: string): Promise<AppRelease> => this.#releases.get(id)!
    const warn = (_: unknown, text: string): void =>
      void (text.includes('Retrying') && this.retries.push(text))
    return {
      signal,
      time: realTime,
      logger: { info: () => undefined, warn } as never,
      facts: { arch: process.arch } as never,
      situation: () => situation,
      lease: { hold: (work) => work(signal) },
      board: boardOf(() => undefined),
      backUpEtcd: () => Promise.reject(new Error('there are no backups')),
      backUpVolumes: () => Promise.reject(new Error('there are no backups')),
      workloads: new KubeWorkloads(api),
      library: { index, get: index, verify: async () => undefined, pathOf: (blob) => store.pathOf(blob) },
      helm: (release, namespaces, pathOf) => {
        const helm = new HelmProgram({
          run: runProgram,
          program: this.program,
          kubeconfig,
          release,
          pathOf,
          signal,
        })
        return new HelmParts({ api, helm, release, namespaces, signal })
      },
      coordinator: {
        records: this.record ? [this.record] : [],
        work: new Wakeup(),
        read: async () => [{ value: this.record!, version: '' }],
        write: async (record) => (this.record = record).name,
        announce: async () => undefined,
        lacking: () => [],
      },
    }
  }
}

export function digestOf(image: string): string {
  return /@(.*)/.exec(image)?.[1] ?? `sha256:${sha256(image)}`
}

function applying({ id: release }: AppRelease, values: Readonly<Record<string, string>>): AppAction {
  return {
    kind: 'apply',
    release,
    values,
    secrets: '',
    secretsKey: '',
    delegation: null,
    mayDowngrade: true,
    keepsValues: false,
  }
}
