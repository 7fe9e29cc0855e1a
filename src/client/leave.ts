import type { Session } from './session.ts'
import type { DrainOptions, LeaveOptions } from './types.ts'
import { warnOfLeaving } from './volumes.ts'
import { waitFor } from './wait.ts'

/** How often the progress of a drain is polled. */
const pollIntervalMs = 1_000

const defaultDrainTimeoutMs = 300_000

export async function leave(session: Session, options: LeaveOptions): Promise<void> {
  const { wait = true, drainTimeoutMs: drainMs = defaultDrainTimeoutMs } = options
  const request = {
    cancel: false,
    ...(options.drain === false ? {} : { drainMs }),
    ...(options.unlessStranded && { unlessStranded: true }),
  }
  const warnOfRest = await warnOfLeaving(session, options.drain !== false)
  let lastMessage = ''
  for (;;) {
    const { reason, message, stranded } = await session.call('POST /v1/leave', request)
    const isDraining = reason === 'Draining'
    if (!isDraining || message !== lastMessage)
      session.emit({ type: isDraining ? 'draining' : 'leaving', message })
    lastMessage = message
    if (!wait || !isDraining) warnOfRest(isDraining ? 'pending' : stranded)
    if (!wait) return
    if (!isDraining) break
    await session.sleep(pollIntervalMs)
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
