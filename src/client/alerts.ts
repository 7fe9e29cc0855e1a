import type { AlertList, AlertTest } from '../api/alert-resources.ts'
import { hasCode, MusterError } from '../errors/index.ts'
import type { Session } from './session.ts'

export function listAlerts(session: Session): Promise<AlertList> {
  return session.call('GET /v1/alerts').catch(explainAlertsOff)
}

export function testAlerts(session: Session): Promise<AlertTest> {
  return session.call('POST /v1/alerts/test').catch(explainAlertsOff)
}

function explainAlertsOff(error: unknown): never {
  throw hasCode(error, 'ERR_USAGE') ? new MusterError('ERR_ALERTS_OFF') : error
}
