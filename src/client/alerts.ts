import type { AlertList, AlertTest } from '../api/alert-resources.ts'
import { callRoute } from '../api/call.ts'
import { hasCode, MusterError } from '../errors/index.ts'
import type { Session } from './session.ts'

/** The node waits for a receiver that hangs. */
const testTimeoutMs = 60_000

export function listAlerts(session: Session): Promise<AlertList> {
  return session.call('GET /v1/alerts').catch(explainOlderNode)
}

export function testAlerts({ socket, signal }: Session): Promise<AlertTest> {
  const options = { signal, timeoutMs: testTimeoutMs }
  return callRoute(socket, 'POST /v1/alerts/test', undefined, options).catch(explainOlderNode)
}

function explainOlderNode(error: unknown): never {
  throw hasCode(error, 'ERR_USAGE') ? new MusterError('ERR_ALERTS_OFF') : error
}
