import { MusterError } from '../errors/index.ts'
import type { Session } from './session.ts'
import type { DrainOptions, LeaveOptions } from './types.ts'
import { warnOfLeaving } from './volumes.ts'
import { waitFor } from './wait.ts'

/** How often the progress of a drain is polled. */
const pollIntervalMs = 1_000

const defaultDrainTimeoutMs = 300_000

export async function leave(session: Session, options: LeaveOptions): Promise<void> {
  const {
    wait = true,
    timeoutMs = Infinity,
    acceptLoss = [],
    drainTimeoutMs: drainMs = defaultDrainTimeoutMs,
  } = options
  const request = {
    cancel: false,
    ...(options.drain === false ? {} : { drainMs }),
    ...(options.unlessStranded && { unlessStranded: true, acceptLoss }),
  }
  const warnOfRest = await warnOfLeaving(session, options.drain !== false)
  let lastMessage = ''
  let movingMs = 0
  session.beforeSubmit()
  for (;;) {
    const askedAt = performance.now()
    const { reason, message, stranded, isMoving } = await session.call('POST /v1/leave', request)
    const isDraining = reason === 'Draining'
    if (!isDraining || message !== lastMessage)
      session.emit({ type: isDraining ? 'draining' : 'leaving', message })
    lastMessage = message
    if (!wait || !isDraining) warnOfRest(isDraining ? 'pending' : stranded)
    if (!wait) return
    if (!isDraining) break
    if (isMoving && movingMs >= timeoutMs) {
      const seconds = Math.round(timeoutMs / 1_000)
      const detail = `the volumes have not moved yet (${message.replace(/\.$/, '')})`
      if (options.unlessStranded)
        throw new MusterError('ERR_VOLUME', {
          detail: `after ${seconds} s, ${detail}`,
          remedy: 'Nothing was erased. Repeat the command with a longer `--timeout`.',
        })
      warnOfRest('pending')
      throw new MusterError('ERR_TIMEOUT', { seconds, detail })
    }
    await session.sleep(pollIntervalMs)
    if (isMoving) movingMs += performance.now() - askedAt
  }
  await waitFor(session, 'Departed', options)
}

export async function drain(
  session: Session,
  { drainTimeoutMs: drainMs = defaultDrainTimeoutMs }: DrainOptions,
): Promise<void> {
  let lastMessage = ''
  for (;;) {
    const { over, message } = await session.call('POST /v1/drain', { cancel: false, drainMs })
    if (message !== lastMessage) session.emit({ type: 'draining', message })
    lastMessage = message
    if (over) return
    await session.sleep(pollIntervalMs)
  }
}
