import { chmod, mkdir, readlink, realpath, rm, stat, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { type Document, isMap, isSeq, parse, parseDocument } from 'yaml'
import { messageOf, MusterError } from '../errors/index.ts'
import { exists, isCode, isFile, unlessMissing, writeDurably } from '../system/files.ts'
import type { Environment } from '../system/proxy.ts'
import { readSavedText } from '../system/saved-text.ts'
import { giveToSudoUser } from '../system/sudo-user.ts'
import { takenFields } from './kubeconfig.ts'

const kinds = ['cluster', 'user', 'context'] as const
type Kind = (typeof kinds)[number]
type Fields = Readonly<Record<string, unknown>>
type Entry = { readonly name?: string } & Partial<Record<Kind, Fields>>
type Kubeconfig = Partial<Record<`${Kind}s`, readonly Entry[] | null>> & { 'current-context'?: string }

interface OwnFile {
  readonly path: string
  readonly isPresent: boolean
  readonly text: string
  readonly document: Document
  readonly data: Kubeconfig
}

/** kubectl refuses an entry that has one of these beside the certificates and the key, so they are removed. */
const clashing = {
  cluster: { 'insecure-skip-tls-verify': undefined, 'certificate-authority': undefined },
  user: { 'client-certificate': undefined, 'client-key': undefined },
} as const

export interface MergedKubeconfig {
  readonly path: string
  readonly context: string
  /** The context that was current, if it is another one. */
  readonly previous: string | undefined
}

/**
 * Adds a site to the files that kubectl reads, and makes it the current context. It replaces only entries that it has
 * written for the same network. Throws ERR_KUBECONFIG.
 */
export async function mergeKubeconfig(
  kubeconfig: string,
  site: { readonly name: string; readonly networkId: string },
  environment: Environment,
): Promise<MergedKubeconfig> {
  const files = await Promise.all(pathsOf(environment).map(readOwnFile))
  const mark = `muster/${site.networkId.slice(0, 16)}`
  const given = parse(kubeconfig) as Kubeconfig
  const taken = (kind: Kind): Fields =>
    Object.fromEntries(takenFields[kind].map((key) => [key, given[`${kind}s`]?.[0]?.[kind]?.[key]]))
  // kubectl writes what is new to the first file that exists, and of two entries with one name it reads the first.
  const usual = files.find(({ isPresent }) => isPresent) ?? files.at(-1)!
  const fileWith = (kind: Kind, name: string): OwnFile | undefined =>
    files.find(({ data }) => data[`${kind}s`]?.some((entry) => entry.name === name))
  const marked = files.flatMap((file) =>
    (file.data.clusters ?? []).flatMap(({ name, cluster }) =>
      name && hasMark(cluster, mark) ? { file, name } : [],
    ),
  )
  const read = marked.find(
    ({ file, name }) => fileWith('cluster', name) === file && (fileWith('user', name) ?? file) === file,
  )
  const { file: target, name } = read ?? { file: marked[0]?.file ?? usual, name: freeName(site.name, files) }
  const extensions = [{ name: mark, extension: { provider: 'muster' } }]
  if (read === undefined) setFields(target, 'cluster', name, { extensions })
  for (const each of read ? marked : [...marked, { file: target, name }])
    for (const kind of ['cluster', 'user'] as const)
      setFields(each.file, kind, each.name, { ...clashing[kind], ...taken(kind) })
  // The user may have renamed the context, or given it a namespace.
  const contexts = files.flatMap(({ data }) => data.contexts ?? [])
  const known = contexts
    .filter((entry) => contexts.find((each) => each.name === entry.name) === entry)
    .find(({ context }) => context?.['cluster'] === name && context['user'] === name)?.name
  const context = known ?? freeName(name, files, ['context'])
  if (known === undefined) setFields(target, 'context', context, { cluster: name, user: name })
  const previous = files.map(({ data }) => data['current-context']).find(Boolean)
  const isSwitched = previous !== context
  if (isSwitched) usual.document.set('current-context', context)
  for (const file of new Set([target, ...marked.map((each) => each.file), ...(isSwitched ? [usual] : [])]))
    await writeOwnFile(file, environment)
  return { path: target.path, context, previous: isSwitched ? previous : undefined }
}

function hasMark(cluster: Fields | undefined, mark: string): boolean {
  return [cluster?.['extensions']].flat().some((each) => (each as Entry | undefined)?.name === mark)
}

function pathsOf(environment: Environment): readonly string[] {
  const named = (environment['KUBECONFIG'] ?? '').split(delimiter).filter(Boolean)
  return named.length > 0
    ? [...new Set(named.map((path) => resolve(path)))]
    : [join(environment['HOME'] || homedir(), '.kube', 'config')]
}

function freeName(wanted: string, files: readonly OwnFile[], among: readonly Kind[] = kinds): string {
  const entries = files.flatMap(({ data }) => among.flatMap((kind) => data[`${kind}s`] ?? []))
  // A context may name a user that is missing, and must not get the site's key.
  const named = files
    .flatMap(({ data }) => data.contexts ?? [])
    .flatMap(({ context }) => among.map((kind) => context?.[kind]))
  const names = new Set([...entries.map(({ name }) => name), ...named])
  let name = wanted
  for (let count = 2; names.has(name); count++) name = `${wanted}-${count}`
  return name
}

function setFields({ document }: OwnFile, kind: Kind, name: string, fields: Fields): void {
  const list = `${kind}s` as const
  const entries = (document.toJS() as Kubeconfig)[list] ?? []
  const index = entries.findIndex((entry) => entry.name === name)
  if (entries.length === 0) document.set(list, document.createNode([]))
  if (index === -1) document.addIn([list], document.createNode({ name, [kind]: fields }))
  else
    for (const [key, value] of Object.entries(fields)) {
      if (value === undefined) document.deleteIn([list, index, kind, key])
      else document.setIn([list, index, kind, key], value)
    }
}

async function textOf(path: string): Promise<string> {
  return (await exists(path)) ? readSavedText(path) : ''
}

async function readOwnFile(path: string): Promise<OwnFile> {
  try {
    const text = await textOf(path)
    const isEmpty = parseDocument(text).contents === null
    // kubectl reads YAML 1.1, in which a name such as `no` needs quotes.
    const document = parseDocument(isEmpty ? `apiVersion: v1\nkind: Config\n${text}` : text, {
      compat: 'yaml-1.1',
    })
    // The parser's message quotes the line, which may hold a secret.
    const [error] = document.errors
    if (error !== undefined) throw new Error(`line ${error.linePos?.[0].line} is not valid YAML`)
    const isList = (list: unknown): boolean => !list || (isSeq(list) && list.items.every(isMap))
    if (!isMap(document.contents) || !kinds.every((kind) => isList(document.get(`${kind}s`))))
      throw new Error('it is not a kubeconfig')
    const isPresent = await isFile(path)
    return { path, isPresent, text, document, data: document.toJS() as Kubeconfig }
  } catch (error) {
    throw new MusterError('ERR_KUBECONFIG', { path, detail: messageOf(error) }, { cause: error })
  }
}

/** Takes kubectl's lock, and writes through a symbolic link. */
async function writeOwnFile({ path, text, document }: OwnFile, environment: Environment): Promise<void> {
  const lock = `${path}.lock`
  const merged = text.trimStart().startsWith('{')
    ? `${JSON.stringify(document, undefined, 2)}\n`
    : document.toString({ lineWidth: 0, indentSeq: /^ +- /.test(/^ *- /m.exec(text)?.[0] ?? '') })
  try {
    await using cleanup = new AsyncDisposableStack()
    const made = await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    if (made !== undefined) giveToSudoUser([made], environment)
    await writeFile(lock, '', { flag: 'wx' })
    cleanup.defer(() => rm(lock))
    if ((await textOf(path)) !== text) throw new Error('another program has just changed it')
    const link = await readlink(path).catch(() => resolve(path))
    const real = (await unlessMissing(realpath(path))) ?? resolve(dirname(path), link)
    const before = await unlessMissing(stat(real))
    if (before?.isFile() === false) throw new Error('it is not a regular file')
    const overwrite = async (): Promise<void> => {
      if ((before!.mode & 0o007) !== 0) await chmod(real, before!.mode & 0o770)
      await writeFile(real, merged, { flush: true })
    }
    // A new file would belong to this user, and none can replace a file that is mounted into a container.
    if (before && before.uid !== (process.getuid?.() ?? before.uid)) await overwrite()
    else
      await writeDurably(real, merged, 0o600).catch((error: unknown) =>
        isCode(error, 'EBUSY') ? overwrite() : Promise.reject(error),
      )
    if (before === undefined) giveToSudoUser([real], environment)
  } catch (error) {
    const isLocked = isCode(error, 'EEXIST') && (await exists(lock))
    const detail = isLocked ? `it is locked; if no kubectl is running, delete ${lock}` : messageOf(error)
    throw new MusterError('ERR_KUBECONFIG', { path, detail }, { cause: error })
  }
}
