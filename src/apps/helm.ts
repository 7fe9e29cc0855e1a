import { mkdir, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { RunProgram } from '../core/ports.ts'
import { messageOf } from '../errors/index.ts'
import { scratchDirectory } from '../system/disposable.ts'
import { chartOf } from './chart.ts'
import { isCrd, parseObjects, type Rendered } from './objects.ts'
import type { Helm, HelmState } from './ports.ts'
import type { RenderRules } from './post-render.ts'
import { type AppBlob, type AppIndex, type AppPart, refused } from './release.ts'

export interface HelmInit {
  readonly run: RunProgram
  readonly program: string
  /** The command that runs muster, for the post-renderer. */
  readonly muster: readonly string[]
  /** Empty: there is no cluster. */
  readonly kubeconfig: string
  readonly release: Pick<AppIndex, 'namespace' | 'version' | 'images' | 'timeoutSeconds' | 'adopts'>
  readonly pathOf: (blob: AppBlob) => string
  readonly signal: AbortSignal
}

type Write = (name: string, content: string | Uint8Array) => Promise<string>

/** Errors that say nothing about the release. After a power cut, a webhook's pod starts later than the API. */
const outages = [
  'cluster unreachable',
  'connection refused',
  'connection reset',
  'connection lost',
  'i/o timeout',
  'TLS handshake timeout',
  'etcdserver:',
  'apiserver not ready',
  'the server is currently unable to handle the request',
  'failed calling webhook',
]

/** `--force-conflicts` overrides manual edits. */
const applying = ['--server-side=true', '--force-conflicts', '--history-max=20']

/** Port `Helm` on Helm 4. */
export class HelmProgram implements Helm {
  readonly #init: HelmInit
  readonly #timeout: string

  constructor(init: HelmInit) {
    this.#init = init
    this.#timeout = `--timeout=${init.release.timeoutSeconds}s`
  }

  async render(
    part: AppPart,
    values: string,
    kubeVersion: string,
    isUpgrade = false,
  ): ReturnType<Helm['render']> {
    const template = async (...more: readonly string[]): Promise<readonly Rendered[]> =>
      parsed(
        part.name,
        await this.#run(async (write) => [
          'template',
          ...(await this.#chart(part, values, write)),
          `--kube-version=${kubeVersion}`,
          `--is-upgrade=${isUpgrade}`,
          ...part.apiVersions.map((each) => `--api-versions=${each}`),
          ...more,
        ]),
      )
    const all = await template('--include-crds').catch((error: unknown) => {
      if (!isUpgrade) throw error
    })
    // Some charts refuse an upgrade unless they can look up their passwords in the cluster.
    if (all === undefined) return this.render(part, values, kubeVersion)
    if (!all.some(isCrd)) return { objects: all, crds: [] }
    const objects = await template()
    return {
      objects,
      crds: all.filter((crd) => isCrd(crd) && !objects.some((each) => isCrd(each) && each.name === crd.name)),
    }
  }

  async state(name: string): Promise<HelmState> {
    const text = await this.#run(() => ['history', name, '--output=json']).catch((error: unknown) => {
      if (messageOf(error).includes('release: not found')) return '[]'
      throw error
    })
    const history = JSON.parse(text) as readonly { readonly revision: number; readonly status: string }[]
    const last = (wanted: string): number | undefined =>
      history.findLast(({ status }) => status === wanted)?.revision
    // Helm marks one revision as superseded before it marks the next as deployed.
    return {
      revision: last('deployed') ?? last('superseded') ?? 0,
      isPending: /^(pending-|uninstalling)/.test(history.at(-1)?.status ?? ''),
    }
  }

  async manifest(name: string, revision: number): Promise<readonly Rendered[]> {
    return parsed(name, await this.#run(() => ['get', 'manifest', name, `--revision=${revision}`]))
  }

  async upgrade(part: AppPart, values: string): Promise<void> {
    const { namespace, images, adopts } = this.#init.release
    const rules: RenderRules = { namespace, images, isTested: part.isTested }
    await this.#run(async (write) => {
      const [command, ...args] = [
        ...this.#init.muster,
        'app',
        'post-render',
        await write('rules.json', JSON.stringify(rules)),
      ]
      const plugin = {
        apiVersion: 'v1',
        type: 'postrenderer/v1',
        name: 'muster',
        version: '1.0.0',
        runtime: 'subprocess',
        runtimeConfig: { platformCommand: [{ command, args }] },
      }
      await write('plugins/muster/plugin.yaml', JSON.stringify(plugin))
      return [
        'upgrade',
        ...(await this.#chart(part, values, write)),
        ...['--install', '--reset-values', '--skip-crds', '--post-renderer=muster', ...applying],
        ...['--wait', '--wait-for-jobs', this.#timeout, ...(adopts ? ['--take-ownership'] : [])],
      ]
    })
  }

  async test(name: string): Promise<void> {
    await this.#run(() => ['test', name, this.#timeout])
  }

  async rollback(name: string, revision: number): Promise<void> {
    await this.#run(() => ['rollback', name, String(revision), this.#timeout, ...applying])
  }

  async uninstall(name: string, sparesMarked: boolean): Promise<void> {
    // An upgrade reads the annotation that keeps an object from the cluster, but an uninstall from its stored manifest.
    if (sparesMarked)
      await this.#run(async (write) => [
        'upgrade',
        name,
        await write('empty.tgz', chartOf(name, '0.0.0', [])),
        '--install',
      ])
    await this.#run(() => ['uninstall', name, '--ignore-not-found', this.#timeout])
  }

  async #chart(part: AppPart, values: string, write: Write): Promise<readonly string[]> {
    const files = await Promise.all([
      ...part.values.map((text, at) => write(`values-${at + 1}.yaml`, text)),
      write('site-values.yaml', values),
    ])
    return [part.name, this.#init.pathOf(part.chart), ...files.map((path) => `--values=${path}`)]
  }

  /** Runs Helm with a home of its own, into which `prepare` can write. */
  async #run(prepare: (write: Write) => readonly string[] | Promise<readonly string[]>): Promise<string> {
    const { run, program, kubeconfig, release, signal } = this.#init
    using home = scratchDirectory(join(tmpdir(), 'muster-helm-'))
    const words = await prepare(async (name, content) => {
      const path = join(home.path, name)
      await mkdir(dirname(path), { recursive: true })
      await writeFile(path, content)
      return path
    })
    const homes = ['HELM_CACHE_HOME', 'HELM_CONFIG_HOME', 'HELM_DATA_HOME', 'KUBECACHEDIR'].map(
      (name) => [name, home.path] as const,
    )
    const { exitCode, stdout, stderr } = await run([program, ...words, `--namespace=${release.namespace}`], {
      environment: {
        ...Object.fromEntries(homes),
        HELM_PLUGINS: join(home.path, 'plugins'),
        KUBECONFIG: kubeconfig || join(home.path, 'none'),
      },
      // Helm's timeout applies to each hook and wait.
      timeoutMs: 300_000 + 4_000 * release.timeoutSeconds,
      outputBytesMax: 64 * 2 ** 20,
      signal,
    })
    if (exitCode === 0) return stdout
    const detail = `\`helm ${words.slice(0, 2).join(' ')}\` failed: ${helmError(stderr).replaceAll(`${home.path}/`, '') || `exit code ${exitCode}`}`
    throw exitCode > 128 || outages.some((text) => detail.includes(text))
      ? new Error(detail)
      : refused(detail)
  }
}

/** Helm's error on one line, without its log and its advice. */
export function helmError(stderr: string): string {
  return stderr
    .replaceAll(/^(level=|[IWE]\d{4} |Use --debug).*|^Error: ([A-Z ]+FAILED: )?/gm, '')
    .replaceAll(/\s+/g, ' ')
    .trim()
    .replace(/\.$/, '')
}

function parsed(name: string, text: string): readonly Rendered[] {
  try {
    return parseObjects(text)
  } catch (error) {
    throw refused(`${name} renders invalid YAML: ${messageOf(error)}`)
  }
}
