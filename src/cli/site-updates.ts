import { resolve } from 'node:path'
import { hasCluster, networkOfFolder } from '../client/folder/cluster.ts'
import { isTokenOf, saveSettings, voucherIn, withNewerVoucher } from '../client/folder/config.ts'
import { configDigests, noteSeen } from '../client/folder/seen.ts'
import { layout, type SiteFolder } from '../client/folder/site-folder.ts'
import {
  isTokenRotated,
  networkOfConfig,
  readPending,
  usableConfig,
  writePending,
} from '../client/folder/tokens.ts'
import { updateFolder } from '../client/folder/update.ts'
import { settingDigest, valueAt } from '../client/spec-changes.ts'
import { joinOnly, withoutJoinDelay } from '../config/index.ts'
import { messageOf, MusterError, usage } from '../errors/index.ts'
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
  const key = resolve(invocation.flags.text('operator-key') ?? '')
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

/** Writes cluster settings that a command has changed to site.yaml, or the next `config apply` would take them back. */
export async function followSettings(
  invocation: Invocation,
  site: SiteFolder,
  keys: readonly string[],
): Promise<void> {
  const { stderr } = invocation.terminal
  // Also after an interruption: the node has the request.
  const signal = AbortSignal.timeout(updateWithinMs)
  const { networkId, spec, ordered } = await (await clientOf(invocation)).spec({ signal })
  if (networkId !== networkOfFolder(site)) return
  const wanted = ordered?.spec ?? spec
  if (!(await saveSettings(site, wanted, keys)))
    return void stderr.write(
      `warning: ${layout.config} does not have the change, because it is invalid, or its token or keys of Kairos set ${keys.join(', ')}\n`,
    )
  const digests = keys.map((key) => settingDigest(key, valueAt(wanted, key)))
  await noteSeen(site, 'spec', digests)
  stderr.write(`${layout.config} has the change too.\n`)
}

/** The site's configuration as the folder would have it. This copy has seen it now. */
export async function forFolder(site: SiteFolder, text: string): Promise<string> {
  // The shell has emptied the file that this is printed to.
  const subject = site.text(layout.config) === '' ? 'config' : 'printed'
  await noteSeen(site, subject, configDigests(text)).catch(() => undefined)
  const plain = withoutJoinDelay(text)
  return withNewerVoucher(site, hasCluster(site) ? joinOnly(plain) : plain)
}

/** A configuration as new machines get it. That of another site stays as it is. Throws ERR_SITE_PENDING, ERR_SITE_TOKEN, ERR_USAGE. */
export async function forMedia(
  site: SiteFolder,
  text: string,
  terminal: Terminal,
  output?: string,
): Promise<string> {
  const network = networkOfConfig(text)
  if (network !== '' && network !== networkOfFolder(site)) {
    if (output === undefined || site.stored(output).split('/')[0] !== layout.output) return text
    throw usage(
      `the configuration is that of another site, and ${layout.output}/ holds the media of ${site.settings().name}. Run this in that site's folder, or name another place with --out`,
    )
  }
  if (network !== '') await checkInstallable(site, terminal)
  if (!hasCluster(site)) return text
  terminal.stderr.write(
    `${site.settings().name} runs, so these machines only join it, and never bootstrap a cluster of their own.\n`,
  )
  return joinOnly(text)
}

/** Checks that a machine could join with the folder's configuration. Throws ERR_SITE_PENDING, ERR_SITE_TOKEN. */
export async function checkInstallable(site: SiteFolder, { stderr }: Terminal): Promise<void> {
  if ((await readPending(site)).isOpen)
    throw new MusterError('ERR_SITE_PENDING', { path: site.path('pending') })
  if (isTokenRotated(site)) throw new MusterError('ERR_SITE_TOKEN', { path: site.path('config') })
  const { until = Infinity } = voucherIn(usableConfig(site)) ?? {}
  if (until * 1_000 < Date.now())
    stderr.write(
      'warning: the voucher has expired, so new machines will wait to be admitted. Renew it with `muster voucher new --machines N`.\n',
    )
}
