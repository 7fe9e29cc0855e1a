import { openRecoveryCode, parseOperatorKey } from '../components/backup-reading.ts'
import { nodeNamed } from '../core/model/recovery-record.ts'
import { MusterError } from '../errors/index.ts'
import { openBackup } from './backups.ts'
import { readOperatorKey } from './operator.ts'
import type { Session } from './session.ts'
import type { RecoveryKeySource } from './types.ts'

/** Opens a sealed recovery key on this computer, with the session's operator key. Throws ERR_RECOVERY_KEY. */
export async function recoveryKey(session: Session, source: RecoveryKeySource): Promise<string> {
  const keyFile = await session.key()
  const { publicKey } = await readOperatorKey(keyFile.path)
  const codes = 'code' in source ? { [publicKey]: source.code } : await codesOf(session, source)
  const own = `${keyFile.path} holds the key ${publicKey.slice(0, 12)}`
  const code = codes[publicKey]
  if (code === undefined) {
    const operators = Object.keys(codes).map((key) => key.slice(0, 12))
    throw unavailable(`${own}, and it is sealed to ${operators.join(', ')}`)
  }
  const { seed } = parseOperatorKey((await keyFile.open([publicKey])).privateKeyText)
  const opened = openRecoveryCode(code, seed)
  if (opened === undefined) throw unavailable(`the code has a typo, or is for another operator key; ${own}`)
  return opened
}

async function codesOf(
  session: Session,
  { node, backup }: Extract<RecoveryKeySource, { node: string }>,
): Promise<Readonly<Record<string, string>>> {
  if (backup === undefined) {
    const { codes } = await session.call('GET /v1/recovery-key', { node })
    return codes
  }
  const { plan, recoveryKeys } = await openBackup(session, { path: backup })
  const record = recoveryKeys.find(({ nodeId }) => nodeId === nodeNamed(plan.body, node))
  if (record === undefined) throw unavailable(`${backup} has none for ${node}`)
  return Object.fromEntries(record.codes.map(({ operator, code }) => [operator, code]))
}

function unavailable(detail: string): MusterError {
  return new MusterError('ERR_RECOVERY_KEY', { detail })
}
