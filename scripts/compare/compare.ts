import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { qualified } from '../../src/apps/image-names.ts'
import { fieldsBelow, type Rendered } from '../../src/apps/objects.ts'
import type { AppRecord } from '../../src/apps/record.ts'
import type { ApiServer } from '../../test/support/api-server.ts'
import { AppSite, digestOf } from '../../test/support/app-site.ts'
import { deleteSince, storedPaths, storedSince } from './stored.ts'

const [name, namespace] = ['app', 'compared']
const stages = ['install', 'upgrade', 'rollback'] as const

type Stored = ReadonlyMap<string, Rendered>
type Step = () => Promise<unknown>

/** What the API chooses. */
const assigned =
  /^(status\.|metadata\.(uid|resourceVersion|generation|creationTimestamp|managedFields)|spec\.(clusterIP|healthCheckNodePort))|\.nodePort$|controller-uid$|deprecated\.daemonset\.template\.generation$/

/** Installs, upgrades and rolls back a chart or a kustomization both ways. Throws if either fails. */
export async function compareWithPlain(
  server: ApiServer,
  source: string,
): Promise<{ readonly objects: number; readonly differences: readonly string[] }> {
  const isChart = existsSync(join(source, 'Chart.yaml'))
  const directory = mkdtempSync(join(server.root, 'compared-'))
  const versions = [1, 2].map((version) =>
    writeVersion(source, join(directory, `${version}`), version, isChart),
  )
  const values = existsSync(`${source}.yaml`) ? [`${source}.yaml`] : []
  const before = new Set(await storedPaths(server.api))
  const play = async (steps: readonly Step[]): Promise<readonly Stored[]> => {
    const stored: Stored[] = []
    try {
      for (const step of steps) stored.push(await step().then(() => storedSince(server.api, before)))
      return stored
    } finally {
      await deleteSince(server.api, before)
    }
  }
  const plainSteps = isChart ? helmSteps(server, versions, values) : kubectlSteps(server, versions)
  const plain = await play(plainSteps)
  const muster = await play(musterSteps(server, versions, isChart ? { values } : undefined))
  const between = (others: readonly Stored[]): readonly Difference[] =>
    stages.flatMap((stage, at) => differencesOf(stage, plain[at]!, others[at]!))
  let found = between(muster).filter((each) => !isIntended(each, isChart))
  // What differs between two runs of Helm is random, such as a password.
  if (found.length > 0 && isChart) {
    const random = new Set(between(await play(plainSteps)).map(({ place }) => place))
    found = found.filter(({ place }) => !random.has(place))
  }
  rmSync(directory, { recursive: true })
  return {
    objects: plain[0]!.size,
    differences: found.map(
      ({ place, from, to }) => `${place}: ${JSON.stringify(from)} becomes ${JSON.stringify(to)}`,
    ),
  }
}

/** The versions differ in the chart's version or in an annotation on every object, and in one ConfigMap. */
function writeVersion(source: string, directory: string, version: number, isChart: boolean): string {
  const page = (own: string): string =>
    `apiVersion: v1\nkind: ConfigMap\nmetadata: { name: ${own} }\ndata: { version: "${version}" }\n`
  cpSync(source, join(directory, 'source'), { recursive: true, dereference: true })
  if (!isChart) {
    writeFileSync(join(directory, 'page.yaml'), page('compared'))
    const overlay = { resources: ['source', 'page.yaml'], labels: [{ pairs: { compared: `v${version}` } }] }
    writeFileSync(join(directory, 'kustomization.yaml'), JSON.stringify(overlay))
    return directory
  }
  const [chart, described] = [join(directory, 'source'), join(directory, 'source/Chart.yaml')]
  mkdirSync(join(chart, 'templates'), { recursive: true })
  writeFileSync(join(chart, 'templates/compared.yaml'), page(`compared-${version}`))
  writeFileSync(
    described,
    readFileSync(described, 'utf8').replace(/^version:.*/m, `version: 99.0.${version}`),
  )
  return chart
}

function helmSteps(
  server: ApiServer,
  [first, second]: readonly string[],
  values: readonly string[],
): readonly Step[] {
  const given = values.map((path) => `--values=${path}`)
  return [
    ['install', name, first!, '--create-namespace', ...given],
    ['upgrade', name, second!, ...given],
    ['rollback', name, '1'],
  ].map((words) => () => server.run('helm', ...words, '--namespace', namespace))
}

function kubectlSteps(server: ApiServer, [first, second]: readonly string[]): readonly Step[] {
  // With a context's namespace, unlike the flag, an object may name another.
  const context = (own: string): Promise<string> =>
    server.run('kubectl', 'config', 'set-context', 'a', `--namespace=${own}`)
  return [first!, second!, first!].map((directory, at) => async () => {
    if (at === 0) await server.run('kubectl', 'create', 'namespace', namespace)
    await context(namespace)
    const apply = (): Promise<string> => server.run('kubectl', 'apply', '--server-side', '-k', directory)
    // The first time, a custom resource may come before its CRD is established.
    try {
      await apply().catch(apply)
    } finally {
      await context('default')
    }
  })
}

function musterSteps(
  server: ApiServer,
  versions: readonly string[],
  chart: object | undefined,
): readonly Step[] {
  const site = new AppSite(server)
  const succeeds = ({ step, message }: AppRecord): void => {
    if (step !== 'running') throw new Error(message)
  }
  const applying = versions.map((directory, at) => async () => {
    const part = chart ? { chart: directory, ...chart } : { kustomization: directory }
    const path = `${directory}.yaml`
    const file = {
      name,
      namespace,
      version: `${at + 1}`,
      settle: '0s',
      timeout: '2m',
      parts: [{ name, ...part }],
    }
    writeFileSync(path, JSON.stringify(file))
    succeeds(await site.apply(await site.build(path)))
  })
  return [...applying, async () => succeeds(await site.rollBack())]
}

interface Difference {
  readonly place: string
  readonly path: string
  readonly from: unknown
  readonly to: unknown
}

function differencesOf(stage: string, plain: Stored, other: Stored): readonly Difference[] {
  const leaves = (object: Rendered | undefined): ReadonlyMap<string, unknown> =>
    new Map(
      fieldsBelow(object?.fields).filter(
        ([path, value]) => typeof value !== 'object' && !assigned.test(path),
      ),
    )
  return [...new Set([...plain.keys(), ...other.keys()])].flatMap((id): readonly Difference[] => {
    if (plain.has(id) !== other.has(id))
      return [{ place: `${stage} ${id}`, path: '', from: plain.has(id), to: other.has(id) }]
    const [from, to] = [leaves(plain.get(id)), leaves(other.get(id))]
    return [...new Set([...from.keys(), ...to.keys()])]
      .filter((path) => from.get(path) !== to.get(path))
      .map((path) => ({ place: `${stage} ${id} ${path}`, path, from: from.get(path), to: to.get(path) }))
  })
}

/** The differences that docs/reference/applications.md lists. */
function isIntended({ place, path, from, to }: Difference, isChart: boolean): boolean {
  if (/ontainers\[\d+\]\.image$/.test(path)) {
    const full = qualified(String(from))
    return to === `${full.replace(/@.*/, '')}@${digestOf(full)}`
  }
  if (path.endsWith('.imagePullPolicy')) return to === 'IfNotPresent'
  if (path.startsWith('spec.persistentVolumeClaimRetentionPolicy')) return to === 'Retain'
  // A chart that renders its CRDs only while they are missing has Helm prune them in an upgrade.
  if (path === '') return to === true && /^(upgrade|rollback) \S+\/customresourcedefinitions\//.test(place)
  if (/\/(persistentvolume(claim)?s|namespaces|customresourcedefinitions|secrets)\/[^/ ]+ /.test(place)) {
    if (path === 'metadata.annotations.helm.sh/resource-policy') return to === 'keep'
    if (path === 'metadata.annotations.helm.sh/hook-delete-policy') return to === 'never'
  }
  const isHelms = /^metadata\.(annotations\.meta\.helm\.sh\/|labels\.app\.kubernetes\.io\/managed-by$)/.test(
    path,
  )
  return place.includes(`/namespaces/${namespace} `)
    ? isHelms || path === 'metadata.labels.name'
    : isHelms && !isChart
}
