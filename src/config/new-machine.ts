import { type Document, isMap, isScalar, parseAllDocuments, parseDocument } from 'yaml'
import { canonicalJson } from '../core/model/json.ts'
import { joinDelay } from './join-delay.ts'
import { joinOnlyMs } from '../core/model/limits.ts'
import type { AgentConfig } from './agent-config.ts'
import { tokenKeys } from './read.ts'
import { durationMs } from './schema/fields.ts'

export interface NewMachine {
  readonly token: string
  readonly voucher: string
  /** Whether the cluster exists already. */
  readonly isJoining: boolean
}

export const joinDelayMs: number = durationMs(joinDelay)

const untilKey = 'muster.bootstrap.until'

/** How long after they are made install media bootstrap a cluster. */
const bootstrapDays = 3

/** What nodes before 0.5.0 write. */
const formerJoinDelay = '1h'

/**
 * The site's file for a machine that a node installs: with the current token, an unattended install of the image that it
 * has booted, a new voucher unless that is empty, and a long bootstrap delay if the cluster exists. A file that has all
 * that is returned as it is.
 */
export function configForNewMachine(text: string, { token, voucher, isJoining }: NewMachine): string {
  // With this schema every value is text, and is written back as it was: 0644 stays 0644.
  const document = parseDocument(text, { schema: 'failsafe' })
  let isChanged = false
  const set = (block: string, key: string, value: string): void => {
    const path = [...block.split('.'), key]
    if (document.getIn(path) === value) return
    setIn(document, path, value)
    isChanged = true
  }
  const remove = (key: string): void => {
    if (document.hasIn(key.split('.'))) isChanged = document.deleteIn(key.split('.'))
  }
  if (document.hasIn(['p2p', 'network_token']) && !document.hasIn(['muster', 'token']))
    set('p2p', 'network_token', token)
  else {
    set('muster', 'token', token)
    for (const key of tokenKeys) if (key !== 'muster.token') remove(key)
  }
  if (voucher !== '') set('muster', 'voucher', voucher)
  if (isJoining) set('muster.bootstrap', 'delay', joinDelay)
  if (isJoining) remove(untilKey)
  set('install', 'auto', 'true')
  for (const key of [
    'source',
    'image',
    'system.source',
    'system.uri',
    'recovery-system.source',
    'recovery-system.uri',
  ])
    remove(`install.${key}`)
  return isChanged ? document.toString({ lineWidth: 0 }) : text
}

function setIn(document: Document, path: readonly string[], value: string | readonly string[]): void {
  for (let depth = 1; depth < path.length; depth++)
    if (!isMap(document.getIn(path.slice(0, depth))))
      document.setIn(path.slice(0, depth), document.createNode({}))
  document.setIn(path, typeof value === 'string' ? value : document.createNode(value))
}

/** A file with these values, each at its dotted key. */
export function withSettings(
  text: string,
  settings: Readonly<Record<string, string | readonly string[]>>,
): string {
  const documents = parseAllDocuments(text, { schema: 'failsafe' })
  // A later document wins.
  const last = documents.findLast(({ contents }) => isMap(contents))
  for (const [key, value] of Object.entries(settings))
    if (last !== undefined) setIn(last, key.split('.'), value)
  return documents.map((document) => document.toString({ lineWidth: 0 })).join('')
}

const formerDelay = /^ Machines only join\. Before, it was (\w+)\.$/

/** A valid file for machines that only join. A comment keeps the owner's delay. */
export function joinOnly(text: string): string {
  const path = ['muster', 'bootstrap', 'delay']
  const documents = parseAllDocuments(text, { schema: 'failsafe' })
  const last = documents.findLast(({ contents }) => isMap(contents))
  const before = last?.getIn(path)
  if (last === undefined || before === joinDelay) return text
  setIn(last, path, joinDelay)
  const node = last.getIn(path, true)
  if (isScalar(node) && typeof before === 'string')
    node.comment = ` Machines only join. Before, it was ${before}.`
  return documents.map((document) => document.toString({ lineWidth: 0 })).join('')
}

/** Undoes `joinOnly`. */
export function withOwnDelay(text: string): string {
  const documents = parseAllDocuments(text, { schema: 'failsafe' })
  for (const document of documents) {
    const node = document.getIn(['muster', 'bootstrap', 'delay'], true)
    const before = isScalar(node) ? formerDelay.exec(node.comment ?? '')?.[1] : undefined
    if (!isScalar(node) || before === undefined) continue
    Object.assign(node, { value: before, comment: undefined })
    return documents.map((each) => each.toString({ lineWidth: 0 })).join('')
  }
  return withoutKey(text, 'delay', (value) => value === joinDelay || value === formerJoinDelay)
}

/** A file for the first machines of a site. */
export function forFirstMachines(text: string, nowMs: number): string {
  return withSettings(text, { [untilKey]: dayOf(nowMs + bootstrapDays * 86_400_000) })
}

/** Whether a machine that is installed now gets the right to bootstrap from its configuration. */
export function mayBootstrap({ bootstrapDelayMs, bootstrapUntil }: AgentConfig, nowMs: number): boolean {
  return bootstrapDelayMs < joinOnlyMs && (bootstrapUntil === undefined || dayOf(nowMs) <= bootstrapUntil)
}

function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10)
}

/** The file of install media for a new site, whose machines have no cluster to wait for. */
export function withoutJoinDelay(text: string): string {
  return withoutLastDay(withOwnDelay(text))
}

export function withoutLastDay(text: string): string {
  return withoutKey(text, 'until', (value) => value !== undefined)
}

/** Removes a key of `muster.bootstrap`. */
function withoutKey(text: string, key: string, isRemoved: (value: unknown) => boolean): string {
  const documents = parseAllDocuments(text, { schema: 'failsafe' })
  const changed = documents.filter((document) => {
    const bootstrap = document.getIn(['muster', 'bootstrap'])
    if (!isMap(bootstrap) || !isRemoved(bootstrap.get(key))) return false
    return document.deleteIn(['muster', 'bootstrap', ...(bootstrap.items.length > 1 ? [key] : [])])
  })
  return changed.length === 0 ? text : documents.map((each) => each.toString({ lineWidth: 0 })).join('')
}

/** The same for all files that differ only in layout, in comments, and in what muster changes for new machines. */
export function essenceOf(text: string): string {
  const documents = parseAllDocuments(text, { schema: 'failsafe' }).filter(({ contents }) => isMap(contents))
  const texts = documents.map((document) =>
    configForNewMachine(String(document), { token: '-', voucher: '-', isJoining: true }),
  )
  return canonicalJson(texts.map((each) => parseDocument(each, { schema: 'failsafe' }).toJS() as unknown))
}
