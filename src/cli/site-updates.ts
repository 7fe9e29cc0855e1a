import { resolve } from 'node:path'
import { isTokenOf, voucherIn } from '../client/folder/config.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { readPending, usableConfig, writePending } from '../client/folder/tokens.ts'
import { updateFolder } from '../client/folder/update.ts'
import { messageOf, MusterError } from '../errors/index.ts'
import { clientOf, optionsOf } from './agent-access.ts'
import type { Invocation, Terminal } from './command.ts'
import { sharedPassphraseOf } from './site-access.ts'

const updateWithinMs = 10_000

/** Notes in the folder that the token or a key is about to change. Returns false if `--host` names another site. */
export async function noteChange(
  invocation: Invocation,
  site: SiteFolder,
  newToken?: string,
): Promise<boolean> {
  const client = await clientOf(invocation)
  if (!isTokenOf(site, newToken ?? (await client.token(optionsOf(invocation))))) return false
  const pending = await readPending(site)
  const key = resolve(invocation.flags.text('key') ?? '')
  const signer = key === site.path('operatorKey') ? pending.signer : key
  await writePending(site, { tokens: pending.tokens.concat(newToken ?? []), signer, isOpen: true })
  return true
}

/** Asks a node what became of the noted changes. A failure is only a warning, because the note stays. */
export async function updateSite(invocation: Invocation, site: SiteFolder): Promise<void> {
  const print = (line: string): void => void invocation.terminal.stderr.write(`${line}\n`)
  try {
    const client = await clientOf(invocation)
    const options = { signal: AbortSignal.any([invocation.signal, AbortSignal.timeout(updateWithinMs)]) }
    const report = { access: await client.access(options), token: await client.token(options) }
    await updateFolder(site, report, { print, passphrase: (path) => sharedPassphraseOf(invocation, path) })
  } catch (error) {
    if (!(await readPending(site)).isOpen) return
    const reason = invocation.signal.aborted ? '' : ` ${messageOf(error)}`
    print(
      `warning: the token in this folder may be out of date, until \`muster status\` succeeds here.${reason}`,
    )
  }
}

/** Checks that a machine could join with the folder's configuration. Throws ERR_SITE_PENDING. */
export async function checkInstallable(site: SiteFolder, { stderr }: Terminal): Promise<void> {
  if ((await readPending(site)).isOpen)
    throw new MusterError('ERR_SITE_PENDING', { path: site.path('pending') })
  const { until = Infinity } = voucherIn(usableConfig(site)) ?? {}
  if (until * 1_000 < Date.now())
    stderr.write(
      'warning: the voucher has expired, so new machines will wait to be admitted. Renew it with `muster voucher new --machines N`.\n',
    )
}
