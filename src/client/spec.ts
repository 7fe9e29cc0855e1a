import { parse } from 'yaml'
import type { SignedRequestBody, SpecResource } from '../api/resources.ts'
import {
  dataPathOf,
  flagValueFault,
  isOwnedFlag,
  isServerFlag,
  meantFlag,
  secretFlagAdvice,
} from '../config/index.ts'
import { lanFault } from '../core/addresses/lan.ts'
import { CodecError } from '../core/model/codec.ts'
import type { ClusterSpec } from '../core/model/spec.ts'
import { specCodec } from '../core/model/wire.ts'
import { checkSpecChange } from '../core/planner/spec-change.ts'
import { hasCode, messageOf, MusterError } from '../errors/index.ts'
import { persistentPaths, systemPaths } from '../os/model/layout.ts'
import { newestSerial, specRequest } from './operator.ts'
import { conflict, requireOperator, type Session } from './session.ts'
import { type SpecChange, specChanges, withSettings, withValuesOf } from './spec-changes.ts'
import type { SpecOptions, SpecResult } from './types.ts'
import { requireLevel } from './site-level.ts'

/** How often single keys are set if a concurrent change wins each time. */
const attemptsMax = 5

export function setSpec(
  session: Session,
  settings: readonly string[],
  options: SpecOptions,
): Promise<SpecResult> {
  const read = (text: string, how?: { schema: 'failsafe' }): unknown => parse(text, how) as unknown
  return changeSpec(session, options, attemptsMax, (spec) => checkedSpec(withSettings(spec, settings, read)))
}

/** Gives the cluster the values that a spec has for these keys. */
export function takeSettings(
  session: Session,
  from: ClusterSpec,
  keys: readonly string[],
): Promise<SpecResult> {
  return changeSpec(session, {}, attemptsMax, (spec) => checkedSpec(withValuesOf(spec, from, keys)))
}

/** @param path names the text in errors */
export function applySpec(
  session: Session,
  text: string,
  path: string,
  options: SpecOptions,
): Promise<SpecResult> {
  const { spec, serial } = parseSpec(text, path)
  return changeSpec(session, options, 1, (_, newest) => {
    if (serial === undefined || serial === newest) return spec
    const detail = `${path} is out of date: it has the settings after request ${serial}, and request ${newest} has changed them. Start again from \`muster spec show\`, or delete the line with the number ${serial} to overwrite that change`
    throw new MusterError('ERR_ORDER_REFUSED', { detail })
  })
}

export async function diffSpec(session: Session, text: string, path: string): Promise<readonly SpecChange[]> {
  const current = await session.call('GET /v1/spec')
  return specChanges(current.spec, parseSpec(text, path).spec)
}

/**
 * Reports, signs and submits a change, and waits a few seconds for its plan. If a concurrent change wins, starts again on top
 * of that one.
 * @param edit makes the new spec from the latest requested one, and the serial of that request
 */
async function changeSpec(
  session: Session,
  { dryRun = false }: SpecOptions,
  attempts: number,
  edit: (spec: ClusterSpec, serial: number) => ClusterSpec,
): Promise<SpecResult> {
  let reported: readonly SpecChange[] | undefined
  for (let attempt = 0; attempt < attempts; attempt++) {
    const current = await session.call('GET /v1/spec')
    const { generation } = current
    const newest = current.ordered?.spec ?? current.spec
    const wanted = edit(newest, newestSerial(current))
    const changes = specChanges(newest, wanted)
    const verdict = current.source === 'plan' ? checkSpecChange(current.spec, wanted) : undefined
    if (verdict?.allowed === false) throw new MusterError('ERR_ORDER_REFUSED', { detail: verdict.message })
    refuseFlagValues(changes)
    // A concurrent or pending request makes the same change.
    if (changes.length === 0 && !dryRun && (reported !== undefined || current.ordered)) {
      reported ??= report(session, specChanges(current.spec, wanted), wanted)
      const after = await untilDecided(session, newestSerial(current))
      if (after === 'pending')
        return { changes: reported, applied: false, generation, noQuorum: await session.lostQuorum() }
      if (specChanges(after.spec, wanted).length > 0) continue
      return { changes: reported, applied: true, generation: after.generation }
    }
    const isToSign = changes.length > 0 && !dryRun
    if (isToSign) {
      requireOperator(current)
      requireLevel(current)
    }
    const key = isToSign ? await session.key() : undefined
    reported ??= report(session, changes, wanted)
    if (key === undefined) return { changes: reported, applied: false, generation }
    const after = await submit(session, current, await specRequest(key, current, wanted))
    if (after === 'conflict') continue
    if (after === 'pending')
      return { changes: reported, applied: false, generation, noQuorum: await session.lostQuorum() }
    // Other changes may have been applied since, so compare only the keys of this one.
    const missing = specChanges(after.spec, wanted).map((change) => change.key)
    if (!changes.some((change) => missing.includes(change.key)))
      return { changes: reported, applied: true, generation: after.generation }
  }
  throw conflict()
}

/** Returns the spec once a plan has applied a request with this serial, which may be a concurrent one. */
async function submit(
  session: Session,
  before: SpecResource,
  body: SignedRequestBody,
): Promise<SpecResource | 'conflict' | 'pending'> {
  const serial = newestSerial(before) + 1
  const read = (): Promise<SpecResource> => session.call('GET /v1/spec')
  try {
    await session.submit(body)
  } catch (error) {
    if (!hasCode(error, 'ERR_ORDER_REFUSED') || newestSerial(await read()) < serial) throw error
    return 'conflict'
  }
  return untilDecided(session, serial)
}

async function untilDecided(session: Session, serial: number): Promise<SpecResource | 'pending'> {
  const read = (): Promise<SpecResource> => session.call('GET /v1/spec')
  const after = await session.pollVoters(read, ({ operatorSerial }) => operatorSerial >= serial)
  return after.operatorSerial >= serial ? after : 'pending'
}

/** Emits the changes and their warnings. Returns the changes with secrets hidden. */
function report(
  session: Session,
  changes: readonly SpecChange[],
  { controlPlane }: ClusterSpec,
): readonly SpecChange[] {
  const shown = changes.map(withoutFlagSecrets)
  session.emit({ type: 'spec-changes', changes: shown })
  // k3s flags can have any name and value, so a likely typo or a secret is only a warning.
  for (const { key, to } of changes) {
    const flag = /^k3s\.(?:server|agent)Args\.(.+)$/.exec(key)?.[1]
    if (flag === undefined || to === undefined) continue
    const secret = secretFlagAdvice(flag)
    if (secret !== undefined) session.warn('k3s-flag', `${secret.message}\n${secret.suggestion}`)
    for (const warning of flagWarnings(flag, to)) session.warn('k3s-flag', warning)
    const meant = meantFlag(flag)
    if (meant !== undefined) session.warn('k3s-flag', `unknown k3s flag '${flag}': did you mean '${meant}'?`)
  }
  if (changes.some(({ key }) => key === 'controlPlane') && controlPlane % 2 === 0)
    session.warn(
      'even-server-count',
      `controlPlane ${controlPlane} is rounded down to ${controlPlane - 1}: etcd needs an odd number of servers`,
    )
  return shown
}

/** Parses a spec in any format that `spec show` prints, and the serial of the request after which it was printed. */
function parseSpec(
  text: string,
  path: string,
): { readonly spec: ClusterSpec; readonly serial: number | undefined } {
  let tree: unknown
  try {
    tree = parse(text)
  } catch (error) {
    throw invalid(path, messageOf(error), error)
  }
  // The comment need not be the first line.
  let serial = /^\s*#\s*after request (\d+)/m.exec(text)?.[1]
  if (typeof tree === 'object' && tree !== null && 'kind' in tree && 'spec' in tree) {
    if ('operatorSerial' in tree) serial = String(tree.operatorSerial)
    tree = tree.spec
  }
  return { spec: checkedSpec(tree, path), serial: serial === undefined ? undefined : Number(serial) }
}

/** Checks that a spec is complete and valid. Throws ERR_SPEC_INVALID. */
function checkedSpec(tree: unknown, path = 'the spec'): ClusterSpec {
  try {
    const spec = specCodec.read(tree, '')
    for (const where of ['serverArgs', 'agentArgs'] as const) {
      const owned = Object.keys(spec.k3s[where]).find(isOwnedFlag)
      if (owned !== undefined)
        throw new CodecError(
          `.k3s.${where}.${owned}`,
          'another flag: muster sets this one itself, or does not support it',
        )
    }
    const lan = lanFault(spec)
    if (lan !== undefined) throw new CodecError(`.lan.${lan.key}`, `another value: this one ${lan.message}`)
    const flag = Object.keys(spec.k3s.agentArgs).find(isServerFlag)
    if (flag !== undefined)
      throw new CodecError(
        `.k3s.agentArgs.${flag}`,
        'an agent flag: workers fail to start with a server flag',
      )
    return spec
  } catch (error) {
    if (error instanceof CodecError) throw invalid(path, error.message, error)
    throw error
  }
}

function invalid(path: string, detail: string, cause: unknown): MusterError {
  return new MusterError('ERR_SPEC_INVALID', { path, detail }, { cause })
}

function flagOf({ key }: SpecChange): string {
  return /^k3s\.(?:server|agent)Args\.(.+?)\+?$/.exec(key)?.[1] ?? ''
}

function valuesOf(values: unknown): readonly string[] {
  return Array.isArray(values) ? values.map(String) : []
}

/** Throws ERR_SPEC_INVALID for a new value that would make k3s or the kubelet exit. Existing values do not block a change. */
function refuseFlagValues(changes: readonly SpecChange[]): void {
  for (const change of changes) {
    const added = valuesOf(change.to).filter((value) => !valuesOf(change.from).includes(value))
    for (const fault of added.flatMap((value) => flagValueFault(flagOf(change), value) ?? [])) {
      if (fault.severity === 'warning') continue
      const detail = `${change.key}: ${fault.message}. ${fault.suggestion ?? ''}`.replace(/\.? ?$/, '')
      throw new MusterError('ERR_SPEC_INVALID', { path: 'the spec', detail })
    }
  }
}

/** What may be wrong with the values of a flag, depending on the version of k3s or on the mounts of the nodes. */
function flagWarnings(flag: string, values: unknown): readonly string[] {
  const onDisk = [systemPaths.persistent, ...persistentPaths]
  return valuesOf(values).flatMap((value) => {
    const data = dataPathOf(flag, value)
    if (data === undefined) return flagValueFault(flag, value)?.message ?? []
    return onDisk.some((directory) => `${data.path}/`.startsWith(`${directory}/`))
      ? []
      : `on a machine that runs the muster image, ${data.holds} would be lost on every reboot, unless \`install.bind_mounts\` or /etc/fstab puts ${data.path} on a disk`
  })
}

/** A change to show, with `(hidden)` for the values of a flag that holds a secret. */
function withoutFlagSecrets(change: SpecChange): SpecChange {
  if (secretFlagAdvice(flagOf(change)) === undefined) return change
  const hide = (values: unknown): unknown =>
    values === undefined ? undefined : valuesOf(values).map(() => '(hidden)')
  return { ...change, from: hide(change.from), to: hide(change.to) }
}
