import { mkdir, readlink, realpath, rm, stat, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { type Document, isMap, isSeq, parse, parseDocument } from 'yaml'
import { messageOf, MusterError } from '../errors/index.ts'
import { exists, isCode, unlessMissing, writeDurably } from '../system/files.ts'
import type { Environment } from '../system/proxy.ts'
import { readSavedText } from '../system/saved-text.ts'
import { giveToSudoUser } from '../system/sudo-user.ts'

const kinds = ['cluster', 'user', 'context'] as const
type Kind = (typeof kinds)[number]
type Fields = Readonly<Record<string, unknown>>
type Entry = { readonly name?: string } & Partial<Record<Kind, Fields>>
type Kubeconfig = Partial<Record<`${Kind}s`, readonly Entry[] | null>> & { 'current-context'?: string }

/** All that is taken from a node. Other fields could name programs to run and files to send. */
const takenFields = {
  cluster: ['server', 'tls-server-name', 'certificate-authority-data'],
  user: ['client-certificate-data', 'client-key-data'],
} as const

interface OwnFile {
  readonly path: string
  readonly text: string
  readonly document: Document
  readonly data: Kubeconfig
}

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
  const markedIn = ({ data }: OwnFile): string | undefined =>
    data.clusters?.find(({ cluster }) => JSON.stringify(cluster?.['extensions'] ?? []).includes(mark))?.name
  const target = files.find(markedIn) ?? files.find(({ text }) => text !== '') ?? files[0]!
  const name = markedIn(target) ?? freeName(site.name, files)
  const given = parse(kubeconfig) as Kubeconfig
  const taken = (kind: keyof typeof takenFields): Fields =>
    Object.fromEntries(takenFields[kind].map((key) => [key, given[`${kind}s`]?.[0]?.[kind]?.[key]]))
  const extensions = [{ name: mark, extension: { provider: 'muster' } }]
  setFields(target, 'cluster', name, { ...taken('cluster'), ...(!markedIn(target) && { extensions }) })
  setFields(target, 'user', name, taken('user'))
  // The user may have renamed the context, or given it a namespace.
  const known = files
    .flatMap(({ data }) => data.contexts ?? [])
    .find(({ context }) => context?.['cluster'] === name && context['user'] === name)?.name
  const context = known ?? freeName(name, files, ['context'])
  if (known === undefined) setFields(target, 'context', context, { cluster: name, user: name })
  const deciding = files.find((file) => file === target || file.data['current-context'])!
  const previous = files.map(({ data }) => data['current-context']).find(Boolean)
  deciding.document.set('current-context', context)
  for (const file of new Set([target, deciding])) await writeOwnFile(file, environment)
  return { path: target.path, context, previous: previous === context ? undefined : previous }
}

function pathsOf(environment: Environment): readonly string[] {
  const named = (environment['KUBECONFIG'] ?? '').split(delimiter).filter(Boolean)
  return named.length > 0 ? [...new Set(named)] : [join(environment['HOME'] || homedir(), '.kube', 'config')]
}

function freeName(wanted: string, files: readonly OwnFile[], among: readonly Kind[] = kinds): string {
  const entries = files.flatMap(({ data }) => among.flatMap((kind) => data[`${kind}s`] ?? []))
  const names = new Set(entries.map(({ name }) => name))
  let name = wanted
  for (let count = 2; names.has(name); count++) name = `${wanted}-${count}`
  return name
}

function setFields({ document, data }: OwnFile, kind: Kind, name: string, fields: Fields): void {
  const list = `${kind}s` as const
  const entries = data[list] ?? []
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
    return { path, text, document, data: document.toJS() as Kubeconfig }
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
    if ((await unlessMissing(stat(real)))?.isFile() === false) throw new Error('it is not a regular file')
    await writeDurably(real, merged, 0o600)
    giveToSudoUser([real], environment)
  } catch (error) {
    const isLocked = isCode(error, 'EEXIST') && (await exists(lock))
    const detail = isLocked ? `it is locked; if no kubectl is running, delete ${lock}` : messageOf(error)
    throw new MusterError('ERR_KUBECONFIG', { path, detail }, { cause: error })
  }
}
