import { readConfig } from '../config/index.ts'
import { orElse } from '../core/model/or-else.ts'
import { aborted } from '../system/time.ts'
import { readConfigFiles } from './config-files.ts'
import { loadToken } from './token-config.ts'

/** Shows a live system to its operator until the signal aborts. False if its configuration names no operator. */
export async function runAnnounce(root: string, signal: AbortSignal): Promise<boolean> {
  const { config } = readConfig(readConfigFiles([], root), 'machine')
  const token = config && orElse(() => loadToken(config, root), undefined)
  if (config === undefined || token === undefined || token.operatorKey === 'none') return false
  const { announceInstaller } = await import('../components/announce.ts')
  await using cleanup = new AsyncDisposableStack()
  cleanup.use(await announceInstaller(root, config, token))
  await aborted(signal)
  return true
}
