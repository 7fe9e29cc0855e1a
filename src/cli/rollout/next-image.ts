import type { SiteFolder } from '../../client/folder/site-folder.ts'
import { requireLevel } from '../../client/site-level.ts'
import type { ExitCode } from '../../errors/index.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import type { Invocation } from '../command.ts'
import { isoCommand } from '../commands/iso.ts'
import { makeIsos } from '../iso/make.ts'
import { upgradeSite } from './upgrade-site.ts'

/** `muster site upgrade`. */
export async function rollOutNextImage(invocation: Invocation, site: SiteFolder): Promise<ExitCode> {
  const { flags, terminal } = invocation
  const current = await (await clientOf(invocation)).rolloutStatus(optionsOf(invocation))
  // The next ISO would replace the one that fits the site.
  requireLevel(current)
  const { items, image } = current
  const versions = [image, ...items.map(({ system }) => system)].flatMap((each) => each?.version || [])
  // These mean something else to an ISO, whose output is only a message here.
  const ofIso = flags.without('window', 'output').with('config', site.path('config'))
  const isos = await makeIsos(
    { ...invocation, command: isoCommand, flags: ofIso, terminal: { ...terminal, stdout: terminal.stderr } },
    versions,
  )
  return upgradeSite({ ...invocation, flags: flags.with('image', isos) })
}
