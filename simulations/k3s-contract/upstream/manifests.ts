import { hash } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { every, log, pollInterval, untilDone } from '../process.ts'
import type { Client, Named } from './client.ts'
import { groupPath } from './client.ts'

// The manifests directory (k3s pkg/deploy/controller.go). Every server applies its own files, without a leader. The objects
// of a file belong to an Addon with its name, so a server with an older file deletes what a newer one has added.

interface Manifest extends Named {
  readonly apiVersion: string
  readonly kind: string
  readonly items?: readonly Manifest[]
}

interface Addon extends Named {
  readonly spec?: { readonly checksum?: string }
}

const scanMs = 15_000
const addons = '/apis/k3s.cattle.io/v1/namespaces/kube-system/addons'
const ownerLabel = 'objectset.rio.cattle.io/hash'
const kindsAnnotation = 'addon.k3s.cattle.io/gvks'
const kindSeparator = ', Kind='

/** Applies every file once, and then each one that changes, until `signal` aborts. A file that is gone deletes nothing. */
export async function deployManifests(
  client: Client,
  directory: string,
  disabled: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  await untilDone('Waiting for the Addon resource', () => defineAddons(client), signal)
  const appliedAt = new Map<string, number>()
  let isForced = true
  const visit = async (file: string, files: readonly string[]): Promise<void> => {
    const path = join(directory, file)
    if (isDisabled(file, disabled)) return remove(client, path)
    if (basename(file).startsWith('.') || files.some((other) => basename(other) === `${basename(file)}.skip`))
      return
    const { mtimeMs } = statSync(path)
    if (isForced || appliedAt.get(file) !== mtimeMs) await deploy(client, path, isForced)
    appliedAt.set(file, mtimeMs)
  }
  await every(pollInterval(scanMs), signal, async () => {
    const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted()
    const failures: string[] = []
    for (const file of files.filter((name) => /\.(ya?ml|json)$/i.test(name)))
      await visit(file, files).catch((error: unknown) =>
        failures.push(`failed to process ${file}: ${String(error)}`),
      )
    if (failures.length > 0) throw new Error(`Failed to process config: ${failures.join('; ')}`)
    isForced = false
  })
}

/** `disable` names a file without its extension, or a directory. */
function isDisabled(file: string, disabled: readonly string[]): boolean {
  return disabled.some((name) => file.startsWith(`${name}/`) || basename(file).replace(/\.\w+$/, '') === name)
}

async function deploy(client: Client, source: string, isForced: boolean): Promise<void> {
  const name = addonOf(source)
  const content = readFileSync(source, 'utf8')
  const checksum = hash('sha256', content)
  const addon = await client.find<Addon>(`${addons}/${name}`)
  if (!isForced && addon?.spec?.checksum === checksum) return
  const objects = objectsIn(content)
  await replaceObjects(client, name, objects, kindsOf(objects, addon))
  await client.apply(`${addons}/${name}`, {
    apiVersion: 'k3s.cattle.io/v1',
    kind: 'Addon',
    metadata: { name, annotations: { [kindsAnnotation]: kindsOf(objects).join(';') } },
    spec: { source, checksum },
  })
  log('info', `Applied manifest at ${source}`)
}

async function remove(client: Client, source: string): Promise<void> {
  const name = addonOf(source)
  await replaceObjects(client, name, [], kindsOf([], await client.find<Addon>(`${addons}/${name}`)))
  rmSync(source)
  await client.delete(`${addons}/${name}`)
}

/** Applies these objects, and deletes the Addon's other objects of these kinds. One that fails does not stop the rest. */
async function replaceObjects(
  client: Client,
  addon: string,
  objects: readonly Manifest[],
  kinds: readonly string[],
): Promise<void> {
  const owner = hash('sha1', addon)
  const failures: unknown[] = []
  for (const kind of kinds) {
    const wanted = objects.filter((object) => kindOf(object) === kind)
    const resource = await discover(client, kind)
    if (resource === undefined) {
      if (wanted.length > 0) failures.push(`the server has no resource for ${kind}`)
      continue
    }
    for (const object of wanted) {
      const metadata = { ...object.metadata, labels: { ...object.metadata.labels, [ownerLabel]: owner } }
      await client
        .apply(resource.pathOf(object), { ...object, metadata })
        .catch((error: unknown) => failures.push(error))
    }
    const owned = await client.list<Named>(`${resource.all}?labelSelector=${ownerLabel}%3D${owner}`)
    for (const path of new Set(owned.map(resource.pathOf)).difference(new Set(wanted.map(resource.pathOf)))) {
      log('info', `Deleting ${path}, which is no longer in the manifest ${addon}`)
      await client.delete(path)
    }
  }
  if (failures.length > 0) throw new Error(failures.map(String).join(', '))
}

/** Where the API has the objects of a kind; undefined if it does not know the kind. */
async function discover(
  client: Client,
  kind: string,
): Promise<{ readonly all: string; readonly pathOf: (object: Named) => string } | undefined> {
  const [apiVersion = '', wanted] = kind.split(kindSeparator)
  const group = groupPath(apiVersion)
  const listed = await client.find<{ resources: { name: string; kind: string; namespaced: boolean }[] }>(
    group,
  )
  const found = listed?.resources.find((each) => each.kind === wanted && !each.name.includes('/'))
  if (found === undefined) return undefined
  return {
    all: `${group}/${found.name}`,
    pathOf: ({ metadata: { name, namespace = 'default' } }) =>
      `${group}${found.namespaced ? `/namespaces/${namespace}` : ''}/${found.name}/${name}`,
  }
}

function objectsIn(content: string): readonly Manifest[] {
  return parseAllDocuments(content, { version: '1.1' }).flatMap((document) => {
    if (document.errors[0] !== undefined) throw document.errors[0]
    const object = document.toJS() as Manifest | null
    return object?.items ?? object ?? []
  })
}

function addonOf(path: string): string {
  return basename(path).replace(/\..*/, '')
}

function kindOf({ apiVersion, kind }: Manifest): string {
  return apiVersion + kindSeparator + kind
}

/** The kinds of these objects, and of those that the Addon had before. */
function kindsOf(objects: readonly Manifest[], addon?: Addon): readonly string[] {
  const before = addon?.metadata.annotations?.[kindsAnnotation]?.split(';') ?? []
  return [...new Set([...objects.map(kindOf), ...before])].filter(Boolean)
}

async function defineAddons(client: Client): Promise<void> {
  const name = 'addons.k3s.cattle.io'
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  await client.apply(`/apis/apiextensions.k8s.io/v1/customresourcedefinitions/${name}`, {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name },
    spec: {
      group: 'k3s.cattle.io',
      scope: 'Namespaced',
      names: { kind: 'Addon', plural: 'addons' },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  })
  await client.list(addons)
}
