import { setTimeout as sleep } from 'node:timers/promises'
import {
  apiVersion,
  type SignedRequestBody,
  type SignedRequestResource,
  type SpecResource,
} from '../../api/resources.ts'
import { CodecError } from '../../core/model/codec.ts'
import type { ClusterSpec } from '../../core/model/spec.ts'
import { specCodec } from '../../core/model/wire.ts'
import { MusterError } from '../../errors/index.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { formatTable } from '../../terminal/table.ts'
import { ask, requireOperator, socketOf } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import { agentFlags, type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { operatorKeyOf, signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { type SpecChange, specChanges, withSettings } from '../spec-changes.ts'
import { noMajorityText } from './no-majority.ts'

const orderFlags: Readonly<Record<keyof typeof signingFlags | 'dry-run', Flag>> = {
  ...signingFlags,
  'dry-run': { type: 'boolean', summary: 'only show what would change' },
}

/** How long to wait for the plan that carries out a change, and how often the agent is asked. */
const [carriedOutWithinMs, askIntervalMs] = [5_000, 250]

/** How often single keys are set anew if another change comes first each time. */
const triesMax = 5

export const specCommands: readonly Command[] = [
  {
    path: ['spec', 'show'],
    subject: 'agent',
    summary: 'Show the settings of the cluster: the spec of the newest plan',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster spec show', 'muster spec show > spec.yaml'],
    run: async (invocation) => {
      const present = await ask<SpecResource>(invocation, '/v1/spec')
      const { stringify } = await import('yaml')
      const origin =
        present.source === 'plan'
          ? `# after request ${present.operatorSerial}, in generation ${present.generation}\n`
          : "# not agreed yet: what this machine's files ask for\n"
      await printResource(invocation.terminal, formatOf(invocation), present, () =>
        origin.concat(stringify(present.spec, { lineWidth: 0 })),
      )
    },
  },
  {
    path: ['spec', 'diff'],
    subject: 'agent',
    summary: 'Show what a spec file would change',
    description: '`-` is stdin.',
    positionals: [{ name: 'FILE' }],
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster spec diff spec.yaml'],
    run: async (invocation) => {
      const present = await ask<SpecResource>(invocation, '/v1/spec')
      const { spec } = await specOfFile(invocation)
      await printChanges(invocation, specChanges(present.spec, spec))
    },
  },
  {
    path: ['spec', 'set'],
    subject: 'agent',
    summary: "Change single keys of the cluster's spec",
    positionals: [{ name: 'KEY=VALUE', rest: true }],
    flags: { ...orderFlags, ...outputFlag, ...agentFlags },
    examples: [
      'muster spec set controlPlane=5 --key muster-operator.key',
      "muster spec set 'k3s.disable=[traefik]' --dry-run",
    ],
    run: async (invocation) => {
      const { parse } = await import('yaml')
      const read = (text: string, options?: { schema: 'failsafe' }): unknown =>
        parse(text, options) as unknown
      await order(invocation, triesMax, (spec) => checkedSpec(withSettings(spec, invocation.words, read)))
    },
  },
  {
    path: ['spec', 'apply'],
    subject: 'agent',
    summary: "Replace the cluster's spec with that of a file, signed with the operator key",
    description: `The change is sent to the voters, who turn it into a plan. What the founding has fixed (addresses, the
cluster's networks and the like) can no longer change, and is refused. So is a file of \`spec show\` after which
somebody else has changed the settings.`,
    positionals: [{ name: 'FILE' }],
    flags: { ...orderFlags, ...outputFlag, ...agentFlags },
    examples: [
      'muster spec apply spec.yaml --key muster-operator.key',
      'muster spec apply spec.yaml --dry-run',
    ],
    run: async (invocation) => {
      const { spec, request } = await specOfFile(invocation)
      await order(invocation, 1, (_, newest) => {
        if (request !== undefined && request !== newest)
          throw outdated(invocation.words[0] ?? '', request, newest)
        return spec
      })
    },
  },
]

/**
 * Makes a change: shows it, signs and sends it, and waits a moment for the plan that carries it out. If another change
 * comes first, it is made on top of that one, `tries` times in all.
 * @param wish makes the new spec from the newest one that was ordered, and the serial of that order
 */
async function order(
  invocation: Invocation,
  tries: number,
  wish: (spec: ClusterSpec, serial: number) => ClusterSpec | Promise<ClusterSpec>,
): Promise<void> {
  const { flags, terminal } = invocation
  const { newestSerial, specRequest } = await import('../../agent/api/operator.ts')
  const { refuseFlagValues, withoutFlagSecrets } = await import('./spec-flags.ts')
  const { checkSpecChange } = await import('../../core/planner/spec-change.ts')
  const key = await operatorKeyOf(invocation)
  for (let left = tries; left > 0; left--) {
    const present = await ask<SpecResource>(invocation, '/v1/spec')
    const newest = present.ordered?.spec ?? present.spec
    const wanted = await wish(newest, newestSerial(present))
    const changes = specChanges(newest, wanted)
    const verdict = present.source === 'plan' ? checkSpecChange(present.spec, wanted) : undefined
    if (verdict?.allowed === false) throw new MusterError('ERR_ORDER_REFUSED', { detail: verdict.message })
    refuseFlagValues(changes)
    const isToSend = changes.length > 0 && !flags.isSet('dry-run')
    if (isToSend) requireOperator(present)
    if (isToSend && key === undefined)
      throw usage('this must be signed: name the operator key with --key FILE')
    if (left < tries && changes.length === 0)
      return void terminal.stderr.write(`generation ${present.generation} has the change\n`)
    if (left === tries) {
      await printChanges(invocation, changes.map(withoutFlagSecrets))
      await warnOfFlags(invocation, changes)
    }
    if (changes.some((change) => change.key === 'controlPlane') && wanted.controlPlane % 2 === 0)
      terminal.stderr.write(
        `warning: controlPlane ${wanted.controlPlane} gives ${wanted.controlPlane - 1}: etcd needs an odd number\n`,
      )
    if (!isToSend || key === undefined) return
    const outcome = await send(invocation, present, await specRequest(key, present, wanted), (spec) => {
      const lacking = specChanges(spec, wanted).map((one) => one.key)
      return !changes.some((one) => lacking.includes(one.key))
    })
    if (outcome === undefined) continue
    terminal.stderr.write(`${outcome}\n`)
    return
  }
  const detail = 'another change came first, and this one was not made: try again'
  throw new MusterError('ERR_ORDER_REFUSED', { detail })
}

/** Flags of k3s can have any name and value, so that a mistyped one and a secret are only warned of. */
async function warnOfFlags({ terminal }: Invocation, changes: readonly SpecChange[]): Promise<void> {
  const { meantFlag, secretFlagAdvice } = await import('../../config/index.ts')
  const { flagWarnings } = await import('./spec-flags.ts')
  for (const { key, to } of changes) {
    const flag = /^k3s\.(?:server|agent)Args\.(.+)$/.exec(key)?.[1]
    if (flag === undefined || to === undefined) continue
    const secret = secretFlagAdvice(flag)
    if (secret !== undefined) terminal.stderr.write(`warning: ${secret.message}\n${secret.suggestion}\n`)
    for (const warning of flagWarnings(flag, to)) terminal.stderr.write(`warning: ${warning}\n`)
    const meant = meantFlag(flag)
    if (meant !== undefined)
      terminal.stderr.write(`warning: muster knows no flag '${flag}' of k3s: did you mean '${meant}'?\n`)
  }
}

/**
 * Sends an order, and waits a moment for its plan. Returns what became of it; undefined if another change came first.
 * @param isIn whether a spec has the change. Others may have been made since
 */
async function send(
  invocation: Invocation,
  before: SpecResource,
  body: SignedRequestBody,
  isIn: (spec: ClusterSpec) => boolean,
): Promise<string | undefined> {
  const { signal } = invocation
  const { callAgent } = await import('../../api/call.ts')
  const { newestSerial } = await import('../../agent/api/operator.ts')
  const serial = newestSerial(before) + 1
  try {
    await callAgent<SignedRequestResource>(socketOf(invocation), 'POST', '/v1/order', body, { signal })
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'ERR_ORDER_REFUSED')) throw error
    if (newestSerial(await ask<SpecResource>(invocation, '/v1/spec')) < serial) throw error
    return undefined
  }
  const giveUpAt = performance.now() + carriedOutWithinMs
  while (performance.now() < giveUpAt && !signal.aborted) {
    const { operatorSerial, generation, spec } = await ask<SpecResource>(invocation, '/v1/spec')
    if (operatorSerial >= serial) return isIn(spec) ? `generation ${generation} has the change` : undefined
    await sleep(askIntervalMs, undefined, { signal }).catch(() => undefined)
  }
  const lacking = await noMajorityText(invocation)
  const next = `\`muster wait plan=${before.generation + 1}\` waits for the next plan`
  return lacking === undefined
    ? `the voters have the request; ${next}`
    : `${lacking}\nRequest no other change on another node meanwhile: only one of them would be applied.`
}

function outdated(path: string, request: number, newest: number): MusterError {
  const detail = `${path} has the settings after request ${request}, and request ${newest} changes them. \`muster spec show\` prints the new ones; without the line that has the number ${request}, the file replaces them`
  return new MusterError('ERR_ORDER_REFUSED', { detail })
}

async function printChanges(invocation: Invocation, changes: readonly SpecChange[]): Promise<void> {
  const resource = { apiVersion, kind: 'SpecChangeList', items: changes } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) =>
    changes.length === 0
      ? ''
      : formatTable(
          [
            { title: 'KEY', of: ({ key }: SpecChange) => key },
            { title: 'IS', of: ({ from }: SpecChange) => JSON.stringify(from) ?? '' },
            { title: 'WILL BE', of: ({ to }: SpecChange) => JSON.stringify(to) ?? '' },
          ],
          changes,
          view,
        ),
  )
  if (changes.length === 0) invocation.terminal.stderr.write('no differences\n')
}

/**
 * Reads a spec from a file, or from stdin for `-`, in any format that `spec show` prints, and the number of the request
 * after which it was printed.
 */
async function specOfFile({
  words,
  terminal,
}: Invocation): Promise<{ readonly spec: ClusterSpec; readonly request: number | undefined }> {
  const path = words[0] ?? ''
  const { parse } = await import('yaml')
  const text = textOfBytes(path, await readGivenBytes(path, terminal.stdin))
  let tree: unknown
  try {
    tree = parse(text)
  } catch (error) {
    throw invalid(path, error instanceof Error ? error.message : String(error), error)
  }
  // Other lines may have come above it.
  let request = /^\s*#\s*after request (\d+)/m.exec(text)?.[1]
  if (typeof tree === 'object' && tree !== null && 'kind' in tree && 'spec' in tree) {
    if ('operatorSerial' in tree) request = String(tree.operatorSerial)
    tree = tree.spec
  }
  return { spec: await checkedSpec(tree, path), request: request === undefined ? undefined : Number(request) }
}

/** Checks that a spec is complete and valid. Throws ERR_SPEC_INVALID. */
async function checkedSpec(tree: unknown, path = 'the spec'): Promise<ClusterSpec> {
  const { isOwnedFlag, isServerFlag } = await import('../../config/index.ts')
  try {
    const spec = specCodec.read(tree, '')
    for (const where of ['serverArgs', 'agentArgs'] as const) {
      const owned = Object.keys(spec.k3s[where]).find(isOwnedFlag)
      if (owned !== undefined)
        throw new CodecError(`.k3s.${where}.${owned}`, 'a flag that muster sets itself or cannot work with')
    }
    const flag = Object.keys(spec.k3s.agentArgs).find(isServerFlag)
    if (flag !== undefined)
      throw new CodecError(`.k3s.agentArgs.${flag}`, 'a flag of workers: with a flag of servers, none starts')
    return spec
  } catch (error) {
    if (error instanceof CodecError) throw invalid(path, error.message, error)
    throw error
  }
}

function invalid(path: string, detail: string, cause: unknown): MusterError {
  return new MusterError('ERR_SPEC_INVALID', { path, detail }, { cause })
}
