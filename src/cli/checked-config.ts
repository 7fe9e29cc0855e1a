import { resolve } from 'node:path'
import { MusterError } from '../errors/index.ts'
import { exposureOf } from '../system/files.ts'
import { readGivenBytes, savedText } from '../system/saved-text.ts'
import type { Terminal } from './command.ts'
import { siteOf } from './site-defaults.ts'

/**
 * Reads a cloud-config and checks that a machine can apply it, or that an agent alone can, which reads less of it. Throws
 * ERR_CONFIG_UNREADABLE, ERR_CONFIG_INVALID, ERR_SITE_PENDING.
 */
export async function checkedConfig(
  path: string,
  terminal: Terminal,
  reader: 'machine' | 'agent' = 'machine',
): Promise<string> {
  const { stdin, stderr } = terminal
  const { formatDiagnostic } = await import('../config/index.ts')
  const { validateConfig } = await import('../client/validate-config.ts')
  const saved = savedText(await readGivenBytes(path, stdin))
  const exposure = path === '-' ? undefined : exposureOf(path)
  const { diagnostics } = validateConfig([{ path, ...saved, exposure }], reader)
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  for (const each of diagnostics) stderr.write(`${formatDiagnostic(each, { colour: false })}\n`)
  if (errors.length > 0) throw new MusterError('ERR_CONFIG_INVALID', { count: errors.length })
  const site = siteOf(terminal)
  if (site?.path('config') === resolve(path))
    await (await import('./site-updates.ts')).checkInstallable(site, terminal)
  return saved.text
}

/** Checks a configuration against the image of an ISO. Throws ERR_USAGE, ERR_IMAGE_UNKNOWN. */
export async function checkAgainstIso(config: string, iso: string): Promise<void> {
  const { requireFit } = await import('../os/install/config-fit.ts')
  const { openMedia } = await import('../os/image/media.ts')
  requireFit(openMedia(iso), config)
}
