import { createInterface } from 'node:readline'
import { accessSettingsOf } from '../core/model/access.ts'
import type { NodeId } from '../core/model/ids.ts'
import { rolloutOf } from '../core/model/rollout.ts'
import type { Settings, SettingsRequest } from '../core/model/settings.ts'
import { valuesOf } from '../core/model/settings.ts'
import { defaultSpec } from '../core/model/spec.ts'
import { MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'
import { specChanges } from './spec-changes.ts'

// With `--host`, the operator key signs on this computer what another machine reports, and root there may be an attacker.
// Whatever the operator has not typed, and the cluster cannot check, is shown first. Without `--host` nothing is shown: root on
// the machine of the agent can read the key anyway.

/** Shows the values that an unbound request repeats from the node's report. At a terminal, asks. Throws ERR_NOT_CONFIRMED. */
export async function reviewSettings(
  invocation: Invocation,
  request: SettingsRequest,
  reported: Settings,
  signer: string,
): Promise<void> {
  const told = new Map(unusualIn(reported, signer).map(({ key, to }) => [key, to]))
  const repeated = unusualIn(request, signer).filter(({ key, to }) => {
    const before = told.get(key)
    return Array.isArray(before) && Array.isArray(to)
      ? to.some((item) => before.includes(item))
      : told.has(key) && JSON.stringify(before) === JSON.stringify(to)
  })
  const lines = repeated.map(({ key, to }) => `${key}: ${JSON.stringify(to)}`)
  // A node can also lie by omission: the request would reset the flags of k3s, drop a key, or undo a rotation.
  const rest = {
    spec: 'every other setting has its default',
    access: 'no other operator key, and no other token',
    rollout: undefined,
  }[request.kind]
  const heading =
    'The request repeats these settings as the node reports them, and the cluster cannot check that:'
  if (show(invocation, heading, rest === undefined ? lines : [...lines, rest])) await confirm(invocation)
}

/** The values that differ from those of a new cluster. */
function unusualIn(settings: Settings, signer: string): ReturnType<typeof specChanges> {
  if (settings.kind === 'spec') return specChanges(defaultSpec, settings.spec)
  if (settings.kind === 'access')
    return specChanges({ operators: [signer], secret: '' }, accessSettingsOf(settings))
  return specChanges(valuesOf({ kind: 'rollout', ...rolloutOf({}) }), valuesOf(settings))
}

/** A node as a request names it, and what the operator called it. */
export interface NamedNode {
  readonly name: string
  readonly nodeId: NodeId
}

/** Shows which nodes the remote node means by some names. Returns whether it showed any. */
export async function showNodes(
  invocation: Invocation,
  heading: string,
  nodes: readonly NamedNode[],
): Promise<boolean> {
  const { fingerprint } = await import('../agent/api/admission.ts')
  const lines = nodes
    .filter(({ name, nodeId }) => name !== nodeId && name !== fingerprint(nodeId))
    .map(({ name, nodeId }) => `${name}: fingerprint ${fingerprint(nodeId)}, id ${nodeId}`)
  return show(invocation, heading, lines)
}

/** Prints what a request has from the remote node. Returns whether there was anything. */
export function show({ farAgent, terminal }: Invocation, heading: string, lines: readonly string[]): boolean {
  if (farAgent === undefined || lines.length === 0) return false
  terminal.stderr.write(`${heading}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`)
  return true
}

/** Escapes what could move the cursor or reorder the text, and so hide a part of it. */
function printable(text: string): string {
  return text.replaceAll(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  )
}

/** Asks whether to sign what was shown. A script is not asked. Throws ERR_NOT_CONFIRMED. */
export async function confirm({ terminal: { stdin, stderr }, signal }: Invocation): Promise<void> {
  if (stdin.isTTY !== true) return
  const lines = createInterface({ input: stdin, terminal: false, signal })
  try {
    stderr.write('Sign this? [y/N] ')
    const answer = await new Promise<string>((resolve) =>
      lines.once('line', resolve).once('close', () => resolve('')),
    )
    if (!/^y(es)?$/i.test(answer.trim())) throw new MusterError('ERR_NOT_CONFIRMED')
  } finally {
    lines.close()
  }
}
