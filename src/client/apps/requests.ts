import { join } from 'node:path'
import type { AppDiff, AppItem, AppList, AppRequestBody, AppUpload } from '../../api/app-resources.ts'
import { callRoute, streamRoute } from '../../api/call.ts'
import { isChanging, isFinal, unsavedOpening } from '../../apps/record.ts'
import { megabytes, refused } from '../../apps/release.ts'
import type { AppAction } from '../../apps/request.ts'
import { hasCode, messageOf, MusterError, usage } from '../../errors/index.ts'
import { namesIn } from '../../system/files.ts'
import { didYouMean } from '../input.ts'
import { sendChunks } from '../rollout/upload.ts'
import type { Session } from '../session.ts'
import type { AppChangeOptions, AppOptions, RestoreOptions } from '../types.ts'
import { type Delivery, openDelivery, signAppRequest } from './delivery.ts'
import { readClusterRollout } from '../rollout/requests.ts'

const pollMs = 500
/** How long no server may respond. Another one takes over within this time, and a rebooting node is back. */
const outageMs = 300_000
const submitTriesMax = 5
const renderMs = 600_000
/** Thousands of years ahead. After the highest serial, the application could never change again. */
const serialMax = 2 ** 48

type Sign = (
  name: string,
  action: AppAction,
  after: AppItem | undefined,
) => { readonly serial: number; readonly body: AppRequestBody }

interface Upload extends Pick<Delivery, 'read'>, Pick<AppUpload, 'credentials'> {
  readonly release: Pick<Delivery['release'], 'id' | 'name' | 'version'>
}

export function listApps(session: Session): Promise<AppList> {
  return session.call('GET /v1/apps')
}

export async function applyApp(session: Session, source: string, options: AppOptions): Promise<AppItem> {
  await using delivery = await openDelivery(source, options)
  const { release, action } = delivery
  const sign = await signerOf(session, options)
  await upload(session, delivery)
  const current = await untilIdle(session, release.name, options)
  if (current?.channel && !action.delegation?.channel)
    session.warn('channel-ended', `${release.name} stops following ${current.channel}`)
  return await submit(session, release.name, sign(release.name, action, current), options)
}

export async function diffApp(session: Session, source: string, options: AppOptions): Promise<AppDiff> {
  await using delivery = await openDelivery(source, options)
  const { release, action } = delivery
  const sign = await signerOf(session, options)
  await upload(session, delivery)
  const { body } = sign(release.name, action, await untilIdle(session, release.name, options))
  return await callRoute(session.socket, 'POST /v1/apps/diff', body, {
    signal: session.signal,
    timeoutMs: renderMs,
  })
}

export async function rollBackApp(
  session: Session,
  name: string,
  options: AppChangeOptions,
): Promise<AppItem> {
  const sign = await signerOf(session, options)
  const current = await existing(session, name, options)
  if (current.isRollback && current.step !== 'failed') {
    session.emit({
      type: 'app-progress',
      message: `${name} is already rolled back to ${current.wanted?.version}. For another version, use \`muster app apply\``,
    })
    return outcomeOf(session, current, options)
  }
  if (current.previous === null) throw refused(`${name} has no previous release`)
  const restores = current.notes.filter((note) => note.includes('volume restore'))
  session.warn(
    'data-not-rolled-back',
    [
      `going back to ${name} ${current.previous.version} brings back its values and secrets, but does not undo changes to its data, such as a migration.`,
      ...restores,
    ].join('\n'),
  )
  return submit(
    session,
    name,
    sign(name, { kind: 'rollback', release: current.previous.release }, current),
    options,
  )
}

export async function removeApp(session: Session, name: string, options: AppChangeOptions): Promise<AppItem> {
  const sign = await signerOf(session, options)
  const current = await existing(session, name, options)
  return current.step === 'removed'
    ? current
    : submit(session, name, sign(name, { kind: 'remove' }, current), options)
}

/**
 * Applies what runs once more, without its delegation to one of these keys. Returns the names of those applications. Throws
 * ERR_APP_REFUSED for one that has failed, because only its owner can choose a version.
 */
export async function endDelegations(
  session: Session,
  releaseKeys: readonly string[],
): Promise<readonly string[]> {
  await follow(session, '', {}, () => true)
  const isDelegated = (item: AppItem | undefined): boolean => releaseKeys.includes(item?.releaseKey ?? '')
  const names = (await listApps(session)).items.filter(isDelegated).map(({ name }) => name)
  const failed: string[] = []
  for (const name of names) {
    const current = await follow(session, name, {}, (each) => each === undefined || isFinal(each.step))
    if (!isDelegated(current)) continue
    if (current?.step !== 'running' || current.running === null) {
      failed.push(name)
      continue
    }
    const sign = await signerOf(session, { backup: false })
    const kept = { keepsValues: true, values: {}, secrets: '', secretsKey: '', mayDowngrade: false }
    const action = { kind: 'apply', release: current.running.release, delegation: null, ...kept } as const
    await submit(session, name, sign(name, action, current), {}).catch((error: unknown) => {
      // The request is in force, however the application fares.
      if (!hasCode(error, 'ERR_APP_FAILED')) throw error
    })
  }
  if (failed.length > 0)
    throw refused(
      `the last change of ${failed.join(', ')} has failed. Run \`muster app apply\` without --delegate and --follow`,
    )
  return names
}

/** Brings back the releases that a restored site names, from a directory or the site's bucket: a backup contains none. */
export async function supplyReleases(
  session: Session,
  { releases: directory, credentials }: Pick<RestoreOptions, 'releases' | 'credentials'>,
): Promise<void> {
  const files =
    directory === undefined ? [] : (await namesIn(directory)).filter((name) => name.endsWith('.app'))
  if (files.length === 0 && credentials === undefined) return
  await follow(session, '', {}, () => true)
  const { items } = await listApps(session)
  const needed = new Map(
    items.flatMap(({ name, running, previous }) =>
      [previous, running].flatMap((each) =>
        each === null
          ? []
          : [[each.release, { name, version: each.version, isRunning: each === running }] as const],
      ),
    ),
  )
  for (const file of files) {
    await using delivery = await openDelivery(join(directory!, file), {}).catch(() => undefined)
    if (delivery && needed.delete(delivery.release.id)) await upload(session, delivery)
  }
  for (const [id, { name, version, isRunning }] of credentials === undefined ? [] : needed) {
    const read = (): never => {
      throw refused('the node has asked for a chunk instead of reading the bucket')
    }
    await upload(session, { release: { id, name, version }, read, credentials }).catch((error: unknown) => {
      session.signal.throwIfAborted()
      const loss = isRunning
        ? 'so its pods wait for `muster app apply`'
        : 'so a rollback to it needs its file'
      session.warn(
        'release-missing',
        `${name} ${version} could not be fetched from the bucket, ${loss}. ${messageOf(error)}`,
      )
    })
  }
}

export function unknownApp(name: string, { items }: AppList): MusterError {
  return usage(
    `the site has no application '${name}'${didYouMean(
      name,
      items.map((each) => each.name),
    )}`,
  )
}

async function existing(session: Session, name: string, options: AppChangeOptions): Promise<AppItem> {
  const found = await untilIdle(session, name, options)
  if (found === undefined) throw unknownApp(name, await listApps(session))
  return found
}

/** Opens the key before anything is uploaded. */
async function signerOf(session: Session, { backup: backsUp = true }: AppChangeOptions): Promise<Sign> {
  const file = await session.key()
  const { networkId, operators } = await readClusterRollout(session)
  const key = await file.open(operators)
  return (name, action, after) => {
    const serial = Math.max(Date.now(), (after?.serial ?? 0) + 1)
    if (!(serial < serialMax)) throw refused('the node reports an implausible serial')
    return {
      serial,
      body: {
        submission: JSON.stringify(signAppRequest(key, { networkId, name, serial, backsUp, action })),
      },
    }
  }
}

/** A node takes one upload at a time. */
async function upload(session: Session, delivery: Upload): Promise<void> {
  for (let tries = 0; ; tries++) {
    try {
      return await uploadOnce(session, delivery)
    } catch (error) {
      if (!hasCode(error, 'ERR_ORDER_REFUSED')) throw error
    }
    if (tries === 0)
      session.emit({ type: 'app-progress', message: 'waiting for another upload to this node' })
    await session.sleep(4 * pollMs)
  }
}

async function uploadOnce(
  session: Session,
  { release: { id, name, version }, read, credentials }: Upload,
): Promise<void> {
  const body = { id, ...(credentials && { credentials }) }
  let [sent, reportedAt] = [0, performance.now()]
  await sendChunks(session, (signal) => streamRoute(session.socket, 'POST /v1/apps/upload', body, signal), {
    async read(chunk) {
      const bytes = await read(chunk)
      sent += bytes.length
      return bytes
    },
    onProgress(share) {
      if (performance.now() - reportedAt < 5_000) return
      reportedAt = performance.now()
      session.emit({
        type: 'app-progress',
        message: `${credentials ? 'fetching' : 'uploading'} ${name} ${version}: ${Math.floor(100 * share)} %`,
      })
    },
  })
  session.emit({
    type: 'app-progress',
    message: credentials
      ? `the site has ${name} ${version}`
      : `uploaded ${name} ${version}: ${megabytes(sent)} were new to the node`,
  })
}

async function submit(
  session: Session,
  name: string,
  request: ReturnType<Sign>,
  options: AppChangeOptions,
): Promise<AppItem> {
  return outcomeOf(session, await handIn(session, name, request, options), options)
}

async function outcomeOf(session: Session, accepted: AppItem, options: AppChangeOptions): Promise<AppItem> {
  const { name, serial } = accepted
  if (options.wait === false) return accepted
  const item = await follow(session, name, options, (each) => each?.serial !== serial || isFinal(each.step))
  if (item?.serial !== serial) throw refused('another request or a restore has replaced it')
  if (item.step === 'failed')
    throw new MusterError('ERR_APP_FAILED', {
      detail: [item.message, ...item.notes].join('\n'),
      namespace: item.namespace,
    })
  return item
}

/** Retries while servers change over. A request whose response was lost may have been accepted. */
async function handIn(
  session: Session,
  name: string,
  { serial, body }: ReturnType<Sign>,
  options: AppChangeOptions,
): Promise<AppItem> {
  const { socket, signal } = session
  session.beforeSubmit()
  for (let tries = 1; ; tries++) {
    try {
      return (await callRoute(socket, 'POST /v1/apps', body, { signal })).items[0]!
    } catch (error) {
      if (tries === submitTriesMax || !hasCode(error, 'ERR_NOT_READY', 'ERR_APP_BUSY')) throw error
    }
    await session.sleep(tries * pollMs)
    const item = await follow(session, name, options, (each) => each?.serial === serial || isIdle(each))
    if (item?.serial === serial) return item
  }
}

function isIdle(item: AppItem | undefined): boolean {
  return item === undefined || !isChanging(item.step)
}

function untilIdle(session: Session, name: string, options: AppChangeOptions): Promise<AppItem | undefined> {
  return follow(session, name, options, isIdle)
}

/** Reports each step until `isDone`. Throws ERR_TIMEOUT. */
async function follow(
  session: Session,
  name: string,
  { timeoutMs = Infinity }: AppChangeOptions,
  isDone: (item: AppItem | undefined) => boolean,
): Promise<AppItem | undefined> {
  const startedAt = performance.now()
  let [answeredAt, last] = [startedAt, '']
  const warned = new Set<string>()
  for (; ; await session.sleep(pollMs)) {
    const list = await listApps(session).catch(() => undefined)
    session.signal.throwIfAborted()
    const item = list?.items.find((each) => each.name === name)
    const [now, isCurrent] = [performance.now(), list?.source === 'cluster']
    if (isCurrent && isDone(item)) return item
    if (isCurrent) answeredAt = now
    const message =
      isCurrent && item
        ? `${name}: ${item.step}${item.message && `. ${item.message}`}`
        : 'waiting for a server to respond'
    if (message !== last) session.emit({ type: 'app-progress', message })
    last = message
    for (const note of item && !isFinal(item.step) ? item.notes : [])
      if (note.startsWith(unsavedOpening) && !warned.has(note)) {
        warned.add(note)
        session.warn('volume-not-saved', note)
      }
    if (now - startedAt >= timeoutMs || now - answeredAt >= outageMs)
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round((now - startedAt) / 1_000),
        detail: message.replace(/\.$/, ''),
      })
  }
}
