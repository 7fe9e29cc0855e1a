import { accessSettingsOf } from '../core/model/access.ts'
import type { NodeId } from '../core/model/ids.ts'
import { rolloutOf } from '../core/model/rollout.ts'
import type { Settings, SettingsRequest } from '../core/model/settings.ts'
import { valuesOf } from '../core/model/settings.ts'
import { defaultSpec } from '../core/model/spec.ts'
import { fingerprint } from './admission.ts'
import type { Connection } from './session.ts'
import { specChanges } from './spec-changes.ts'
import type { NamedNode, RecoveryAction, SigningReview } from './types.ts'

// The operator key signs values that a node has reported, and root on that node may be an attacker. Whatever the caller has
// not supplied, and the cluster cannot verify, goes to the caller's `confirm` first.

/** Has the values confirmed that an unbound request repeats from the node's report. Throws ERR_NOT_CONFIRMED. */
export async function reviewSettings(
  { confirm }: Pick<Connection, 'confirm'>,
  request: SettingsRequest,
  reported: Settings,
  signer: string,
): Promise<void> {
  const fromNode = new Map(unusualIn(reported, signer).map(({ key, to }) => [key, to]))
  const repeated = unusualIn(request, signer).filter(({ key, to }) => {
    const before = fromNode.get(key)
    return Array.isArray(before) && Array.isArray(to)
      ? to.some((item) => before.includes(item))
      : fromNode.has(key) && JSON.stringify(before) === JSON.stringify(to)
  })
  // A node can also lie by omission: the request would reset the flags of k3s, drop a key, or undo a rotation.
  const omitted = {
    spec: ['every other setting has its default'],
    access: ['no other operator key, and no other token'],
    rollout: [],
  }[request.kind]
  const text = section(
    'The request repeats these settings as the node reports them. The cluster cannot verify them:',
    [...repeated.map(({ key, to }) => `${key}: ${JSON.stringify(to)}`), ...omitted],
  )
  const settings = Object.fromEntries(repeated.map(({ key, to }) => [key, to]))
  if (text !== '') await confirm({ action: 'settings', nodes: [], addresses: [], settings, text })
}

/** The values that differ from those of a new cluster. */
function unusualIn(settings: Settings, signer: string): ReturnType<typeof specChanges> {
  if (settings.kind === 'spec') return specChanges(defaultSpec, settings.spec)
  if (settings.kind === 'access')
    return specChanges({ operators: [signer], secret: '' }, accessSettingsOf(settings))
  return specChanges(valuesOf({ kind: 'rollout', ...rolloutOf({}) }), valuesOf(settings))
}

export function namedNode(name: string, nodeId: NodeId): NamedNode {
  return { name, nodeId, fingerprint: fingerprint(nodeId) }
}

const headings = {
  admit: 'The request admits:',
  ban: 'The request bans:',
  unblock: 'The request unblocks the addresses of:',
  remove: 'The request removes:',
  'keep-identity': 'The request confirms the identity of:',
  bootstrap: 'The request excludes:',
} as const satisfies Record<Exclude<SigningReview['action'], 'settings' | 'volume' | RecoveryAction>, string>

/** Has the ids confirmed that the node gave for some names. Throws ERR_NOT_CONFIRMED. */
export async function reviewNodes(
  { confirm }: Pick<Connection, 'confirm'>,
  action: keyof typeof headings,
  named: readonly NamedNode[],
  {
    heading = headings[action],
    addresses = [],
  }: { readonly heading?: string; readonly addresses?: readonly string[] } = {},
): Promise<void> {
  const nodes = named.filter((node) => node.name !== node.nodeId && node.name !== node.fingerprint)
  const lines = nodes.map((node) => `${node.name}: fingerprint ${node.fingerprint}, id ${node.nodeId}`)
  const text = section(heading, lines) + section('It blocks:', addresses)
  if (text !== '') await confirm({ action, nodes, addresses, settings: {}, text })
}

function section(heading: string, lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${heading}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}

/** Escapes what could move the cursor or reorder the text, and so hide a part of it. */
export function printable(text: string): string {
  return text.replaceAll(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  )
}
