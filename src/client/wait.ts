import { callRoute, silenceMsMax, streamRoute } from '../api/call.ts'
import type { StatusResource } from '../api/resources.ts'
import { MusterError, usage } from '../errors/index.ts'
import { parseGoal, siteGoals, waitingLine } from './goals.ts'
import { didYouMean } from './input.ts'
import { type Session, slowAfterMs } from './session.ts'
import type { WaitOptions } from './types.ts'

const pollIntervalMs = 500
const reconnectAfterMs = 1_000

/** What ssh reports while a machine boots or its sshd restarts. Waiting does not help against a wrong name, login or host key. */
const passingSshFailure =
  /connection (refused|reset|closed)|closed by remote|timed out|not responding|no route|unreachable|host is down|broken pipe|booting up/i

/** Throws ERR_TIMEOUT with what is still missing. */
export async function waitFor(
  session: Session,
  goal: string,
  { timeoutMs = Number.POSITIVE_INFINITY }: WaitOptions,
): Promise<StatusResource> {
  const isReached = parseGoal(goal)
  const giveUpAt = performance.now() + timeoutMs
  let lastState = ''
  for (;;) {
    let status: StatusResource | undefined
    let awaited: string
    try {
      status = await readStatus(session, giveUpAt - performance.now())
      refuseUnknownCondition(goal, status)
      const missing = isReached(status) ? await missingInSite(session, goal) : missingOnNode(goal, status)
      if (missing === undefined) return status
      awaited = missing
    } catch (error) {
      session.signal.throwIfAborted()
      // The agent may be starting: wait for it too.
      if (!isUnreachable(error)) throw error
      const { path, host, detail } = error.details
      awaited = path === undefined ? `${host} to respond (${detail})` : `the agent at ${path} to respond`
    }
    // Report only if more than the age and the retry time has changed.
    const waiting = status?.waiting[0]
    const state =
      waiting === undefined ? awaited : `${waiting.for} ${waiting.have}/${waiting.need} ${waiting.message}`
    if (state !== lastState) session.emit({ type: 'waiting', message: `waiting for ${awaited}`, status })
    lastState = state
    if (performance.now() >= giveUpAt) {
      throw new MusterError('ERR_TIMEOUT', {
        seconds: Math.round(timeoutMs / 1_000),
        detail: `not ${goal}; still waiting for ${awaited.replace(/\.$/, '')}`,
      })
    }
    await session.sleep(pollIntervalMs)
  }
}

function missingOnNode(goal: string, { waiting: [first], phase, now }: StatusResource): string {
  return first === undefined ? `${goal}, in phase ${phase}` : waitingLine(first, now)
}

/** Undefined: nothing, or the goal is not about the site. */
async function missingInSite(session: Session, goal: string): Promise<string | undefined> {
  if (!siteGoals.includes(goal)) return undefined
  const { judgeSite } = await import('../site-view/health.ts')
  const { tone, headline, applications } = judgeSite(await session.call('GET /v1/site'))
  if (applications !== undefined && applications.tone !== 'good')
    return `the applications: ${applications.text}`
  if (goal === 'applications') return applications ? undefined : 'the first application'
  return tone === 'good' ? undefined : `the site: ${headline}`
}

/** An agent that hangs does not hold the caller long beyond its time-out. */
function readStatus(session: Session, leftMs: number): Promise<StatusResource> {
  if (leftMs >= silenceMsMax) return session.call('GET /v1/status')
  const options = { signal: session.signal, timeoutMs: Math.max(leftMs, slowAfterMs) }
  return callRoute(session.socket, 'GET /v1/status', undefined, options)
}

/** Reconnects whenever the agent stops, and ends only by throwing. */
export function watchStatus(session: Session): AsyncGenerator<StatusResource> {
  return reconnecting(session, () => streamRoute(session.socket, 'GET /v1/watch', undefined, session.signal))
}

/** Opens a stream again whenever it ends or the agent is unreachable. */
export async function* reconnecting<Line>(
  session: Session,
  open: () => AsyncIterable<Line>,
): AsyncGenerator<Line> {
  const { signal } = session
  let lastError = ''
  for (;;) {
    try {
      for await (const line of open()) {
        lastError = ''
        yield line
      }
    } catch (error) {
      signal.throwIfAborted()
      if (!isUnreachable(error)) throw error
      if (error.message !== lastError) session.emit({ type: 'unreachable', error })
      lastError = error.message
    }
    await session.sleep(reconnectAfterMs)
  }
}

function isUnreachable(error: unknown): error is MusterError {
  if (!(error instanceof MusterError)) return false
  return (
    error.code === 'ERR_AGENT_UNREACHABLE' ||
    error.code === 'ERR_SITE_NOT_FOUND' ||
    (error.code === 'ERR_SSH' && passingSshFailure.test(error.message))
  )
}

/** Refuses a condition that no node ever has. `Departed` is valid, but exists only while a node leaves and after. */
function refuseUnknownCondition(goal: string, { conditions }: StatusResource): void {
  const types = [...conditions.map(({ type }) => type), 'Departed']
  if (!/^[A-Z]/.test(goal) || conditions.length === 0 || types.includes(goal)) return
  throw usage(`'${goal}' is not a node condition${didYouMean(goal, types)}`)
}
