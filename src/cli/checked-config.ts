import type { ConfigSource } from '../config/index.ts'
import { MusterError } from '../errors/index.ts'
import { exposureOf } from '../system/files.ts'
import { readGivenBytes, savedText } from '../system/saved-text.ts'
import type { Invocation, Terminal } from './command.ts'

/**
 * Reads a cloud-config and checks that a machine can apply it, or that an agent alone can, which reads less of it. Throws
 * ERR_CONFIG_UNREADABLE, ERR_CONFIG_INVALID.
 */
export async function checkedConfig(
  path: string,
  terminal: Terminal,
  reader: 'machine' | 'agent' = 'machine',
): Promise<string> {
  const saved = savedText(await readGivenBytes(path, terminal.stdin))
  await requireValid(
    [{ path, ...saved, exposure: path === '-' ? undefined : exposureOf(path) }],
    terminal,
    reader,
  )
  return saved.text
}

/** Prints what is wrong with a configuration. Throws ERR_CONFIG_INVALID. */
export async function requireValid(
  sources: readonly ConfigSource[],
  { stderr }: Terminal,
  reader: 'machine' | 'agent' = 'machine',
): Promise<void> {
  const { formatDiagnostic } = await import('../config/index.ts')
  const { validateConfig } = await import('../client/validate-config.ts')
  const { diagnostics } = validateConfig(sources, reader)
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  for (const each of diagnostics) stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
  if (errors.length > 0) throw new MusterError('ERR_CONFIG_INVALID', { count: errors.length })
}

/**
 * The configuration for install media. In the folder of a site that runs, its machines only join. Throws what `forMedia` throws, too.
 * @param output where the media are written
 */
export async function mediaConfig(
  { site, terminal }: Invocation,
  path: string,
  output?: string,
): Promise<string> {
  const text = await checkedConfig(path, terminal)
  const config = site
    ? await (await import('./site-updates.ts')).forMedia(site, text, terminal, output)
    : text
  return config === text ? withBootstrapLimit(text, terminal) : config
}

/** Media that could bootstrap a cluster get a last day for that. */
async function withBootstrapLimit(text: string, { stderr }: Terminal): Promise<string> {
  const { missingForBootstrap, tokenOf } = await import('../agent/token-config.ts')
  const { forFirstMachines, mayBootstrap, readConfig } = await import('../config/index.ts')
  const { config } = readConfig([{ path: '', text }])
  if (config?.token === undefined) return text
  const keys = { bootstrap: '`muster.bootstrap`', admission: '`muster.voucher` or `muster.admission`' }
  const missing = missingForBootstrap(config, tokenOf(config.token))
  for (const key of missing)
    stderr.write(`Without ${keys[key]}, these machines only join, and never bootstrap a cluster.\n`)
  const isUnlimited =
    missing.length === 0 && config.bootstrapUntil === undefined && mayBootstrap(config, Date.now())
  return isUnlimited ? forFirstMachines(text, Date.now()) : text
}

/** Puts a configuration into an ISO. Applications come with the key to their site's secrets, so another site gets none. */
export async function injectInto(
  iso: string,
  config: string,
  output: string,
  { stderr }: Terminal,
): Promise<void> {
  const { injectConfig } = await import('../os/image/inject.ts')
  const { appsOnMedia, areAppsFor, removeFromIso } = await import('../apps/iso-pack.ts')
  const { networkOfConfig } = await import('../client/folder/tokens.ts')
  const apps = await appsOnMedia(iso)
  const isForeign = apps !== undefined && !(await areAppsFor(networkOfConfig(config), apps))
  injectConfig(iso, config, output, (path) => isForeign && removeFromIso({ ...apps, path }))
  if (isForeign)
    stderr.write('warning: the applications of that ISO are for another site, and are left out\n')
}

/** Checks a configuration against the image of an ISO. Throws ERR_USAGE, ERR_IMAGE_UNKNOWN. */
export async function checkAgainstIso(config: string, iso: string): Promise<void> {
  const { requireFit } = await import('../os/install/config-fit.ts')
  const { openMedia } = await import('../os/image/media.ts')
  requireFit(openMedia(iso), config)
}
