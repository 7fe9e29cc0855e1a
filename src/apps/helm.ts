import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fieldsOf, textOf } from '../core/model/json.ts'
import type { RunProgram } from '../core/ports.ts'
import { scratchDirectory } from '../system/disposable.ts'
import { archiveOf, filesOf, traitsOf } from './chart.ts'
import { documentsIn, type Fields, objectsIn, type Rendered } from './objects.ts'
import { type AppBlob, type AppIndex, type AppPart, refused } from './release.ts'

export interface HelmInit {
  readonly run: RunProgram
  readonly program: string
  /** Empty: there is no cluster. */
  readonly kubeconfig: string
  readonly release: Pick<AppIndex, 'namespace' | 'timeoutSeconds'>
  readonly pathOf: (blob: AppBlob) => string
  readonly signal: AbortSignal
}

export interface Rendering {
  /** With the hooks. */
  readonly objects: readonly Rendered[]
  /** What Chart.yaml says. */
  readonly chart: Fields
}

/** How Helm sends objects to the API. */
export interface Sending {
  readonly isServerSide: boolean
  readonly skipsHooks: boolean
}

export interface Deploying extends Sending {
  readonly isInstall: boolean
  readonly waits: boolean
}

/** What `--output=json` prints of a release. */
interface Printed {
  readonly manifest?: string
  readonly hooks?: readonly { readonly manifest: string }[]
  readonly chart: { readonly metadata: Fields }
}

type Write = (name: string, content: string | Uint8Array) => Promise<string>

/** Prints each file as Helm's parser reads it, which is that of kubectl. */
const reader = `{{ range $path, $_ := .Files.Glob "read/*" }}
# read {{ $.Files.Get $path | fromYaml | toJson | b64enc }}
{{ end }}
`

/** Runs Helm 4. Throws ERR_APP_REFUSED with Helm's own message, or a plain error if it was killed. */
export class HelmProgram {
  readonly #init: HelmInit
  readonly #timeout: string

  constructor(init: HelmInit) {
    this.#init = init
    this.#timeout = `--timeout=${init.release.timeoutSeconds}s`
  }

  /** The objects in a stream of YAML. @param source names it in an error */
  async read(text: string, source: string): Promise<readonly Rendered[]> {
    return (await this.readEach(documentsIn(text), () => source)).flat()
  }

  /** The objects in each document. */
  async readEach(
    documents: readonly string[],
    sourceOf: (at: number) => string,
  ): Promise<readonly (readonly Rendered[])[]> {
    if (documents.length === 0) return []
    const files = filesOf(
      'read',
      documents.map((text) => ({ text })),
    )
    const output = await this.#run(async (write) => [
      'template',
      await write('reader.tgz', archiveOf({ name: 'reader', version: '1.0.0' }, reader, files)),
    ])
    return [...output.matchAll(/^# read (\S+)$/gm)].map(([, encoded], at) => {
      const value: unknown = JSON.parse(Buffer.from(encoded!, 'base64').toString())
      const error = textOf(fieldsOf(value)['Error'])
      if (error !== undefined) throw refused(`${sourceOf(at)}: ${error}`)
      return objectsIn(value, documents[at])
    })
  }

  /** Renders without a cluster. */
  async template(
    part: AppPart,
    values: string,
    kubeVersion: string,
    isUpgrade = false,
  ): Promise<readonly Rendered[]> {
    const documents = await this.#template(part, values, kubeVersion, `--is-upgrade=${isUpgrade}`)
    return (await this.readEach(documents, () => part.name)).flat()
  }

  /** What is in the `crds/` of the chart and its enabled dependencies. Helm prints it first. */
  async crds(part: AppPart, values: string, kubeVersion: string): Promise<readonly Rendered[]> {
    const all = await this.#template(part, values, kubeVersion, '--include-crds')
    const others = await this.#template(part, values, kubeVersion, '--include-crds=false')
    return (
      await this.readEach(all.slice(0, all.length - others.length), () => `the CRDs of ${part.name}`)
    ).flat()
  }

  async #template(
    part: AppPart,
    values: string,
    kubeVersion: string,
    flag: string,
  ): Promise<readonly string[]> {
    return documentsIn(
      await this.#run(async (write) => [
        'template',
        ...(await this.#chart(part, values, write)),
        ...[
          flag,
          `--kube-version=${kubeVersion}`,
          ...part.apiVersions.map((each) => `--api-versions=${each}`),
        ],
      ]),
    )
  }

  async hasCrds({ chart }: AppPart): Promise<boolean> {
    return traitsOf(await readFile(this.#init.pathOf(chart))).hasCrds
  }

  /** Renders as Helm would for this cluster, with its kinds and lookups. Changes nothing. */
  async render(part: AppPart, values: string, isInstall: boolean): Promise<Rendering> {
    const output = await this.#run(async (write) => [
      ...verbOf(isInstall),
      ...(await this.#chart(part, values, write)),
      ...[
        '--dry-run=server',
        '--output=json',
        '--skip-crds',
        '--take-ownership',
        '--disable-openapi-validation',
      ],
    ])
    const { manifest = '', hooks = [], chart } = JSON.parse(output) as Printed
    const documents = [manifest, ...hooks.map((hook) => hook.manifest)].flatMap(documentsIn)
    return { objects: (await this.readEach(documents, () => part.name)).flat(), chart: chart.metadata }
  }

  /** Applies a chart of rendered objects. Helm only records the values, for `helm get values`. */
  async deploy(part: AppPart, values: string, chart: Uint8Array, how: Deploying): Promise<void> {
    await this.#run(async (write) => [
      ...verbOf(how.isInstall),
      ...[part.name, await write('rendered.tgz', chart), ...(await valuesFlags(part, values, write))],
      // The caller has checked the owners.
      ...['--take-ownership', ...this.#sending(how), ...(how.isInstall ? [] : [historyMax])],
      ...(how.waits ? ['--wait', '--wait-for-jobs'] : []),
      ...(how.isServerSide ? [] : ['--disable-openapi-validation']),
    ])
  }

  async test(name: string): Promise<void> {
    await this.#run(() => ['test', name, this.#timeout])
  }

  async rollback(name: string, revision: number, how: Sending): Promise<void> {
    await this.#run(() => ['rollback', name, String(revision), historyMax, ...this.#sending(how)])
  }

  async uninstall(name: string, skipsHooks: boolean): Promise<void> {
    await this.#run(() => [
      'uninstall',
      name,
      '--ignore-not-found',
      `--no-hooks=${skipsHooks}`,
      this.#timeout,
    ])
  }

  /** `--force-conflicts` overrides manual edits. */
  #sending({ isServerSide, skipsHooks }: Sending): readonly string[] {
    return [
      `--server-side=${isServerSide}`,
      `--force-conflicts=${isServerSide}`,
      `--no-hooks=${skipsHooks}`,
      this.#timeout,
    ]
  }

  /** A site may be offline, so only the build checks a schema that refers to the web. */
  async #chart(part: AppPart, values: string, write: Write): Promise<readonly string[]> {
    const { pathOf, kubeconfig } = this.#init
    const path = pathOf(part.chart)
    const skips = part.skipsSchema ?? (kubeconfig !== '' && traitsOf(await readFile(path)).hasWebSchema)
    return [part.name, path, ...(await valuesFlags(part, values, write)), `--skip-schema-validation=${skips}`]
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
    const homes = [
      'HELM_CACHE_HOME',
      'HELM_CONFIG_HOME',
      'HELM_DATA_HOME',
      'HELM_PLUGINS',
      'KUBECACHEDIR',
    ].map((name) => [name, join(home.path, name)] as const)
    const { exitCode, stdout, stderr } = await run([program, ...words, `--namespace=${release.namespace}`], {
      environment: { ...Object.fromEntries(homes), KUBECONFIG: kubeconfig || join(home.path, 'none') },
      timeoutMs: 1_000 * helmSecondsMax(release),
      outputBytesMax: 64 * 2 ** 20,
      signal,
    })
    if (exitCode === 0) return stdout
    const detail = `\`helm ${words
      .filter((word) => !word.startsWith('-'))
      .slice(0, 2)
      .join(' ')}\` failed: ${helmError(stderr) || `exit code ${exitCode}`}`.replaceAll(`${home.path}/`, '')
    throw exitCode > 128 ? new Error(detail) : refused(detail)
  }
}

/** Helm's timeout applies to each hook and wait. */
export function helmSecondsMax({ timeoutSeconds }: Pick<AppIndex, 'timeoutSeconds'>): number {
  return 300 + 4 * timeoutSeconds
}

const historyMax = '--history-max=20'

/** `--replace` goes on after an installation that has failed. */
function verbOf(isInstall: boolean): readonly string[] {
  return isInstall ? ['install', '--replace'] : ['upgrade', '--reset-values']
}

async function valuesFlags(part: AppPart, values: string, write: Write): Promise<readonly string[]> {
  const files = await Promise.all([
    ...part.values.map((text, at) => write(`values-${at + 1}.yaml`, text)),
    write('site-values.yaml', values),
  ])
  return files.map((path) => `--values=${path}`)
}

/** Helm's error on one line, without its log and its advice. */
export function helmError(stderr: string): string {
  return stderr
    .replaceAll(/^(level=|[IWE]\d{4} |Use --debug).*|^Error: ([A-Z ]+FAILED: )?/gm, '')
    .replaceAll(/\s+/g, ' ')
    .trim()
    .replace(/\.$/, '')
}
