import { oldKeysOf } from '../../client/folder/keys.ts'
import type { SiteFolder } from '../../client/folder/site-folder.ts'
import { orElse } from '../../core/model/or-else.ts'
import type { ExitCode } from '../../errors/index.ts'
import { signingKey } from '../../os/image/signing.ts'
import { clientOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { rolloutOptionsOf, RolloutView } from './follow.ts'
import { previewText } from './text.ts'

/** None unless the key has been replaced. */
function imageKeysOf(site: SiteFolder): readonly string[] {
  const former = oldKeysOf(site, 'imageKey')
  const pemOf = (path: string): string =>
    String(signingKey(path, false).privateKey.export({ type: 'pkcs8', format: 'pem' }))
  return former.length === 0
    ? []
    : [site.path('imageKey'), ...former].flatMap((path) => orElse(() => [pemOf(path)], []))
}

/** `muster rollout start --image`. */
export async function upgradeSite(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, site } = invocation
  const source = flags.texts('image')
  if (source.length === 0) throw usage('specify the image: --image SOURCE')
  const view = new RolloutView(invocation, 'image')
  const options = rolloutOptionsOf(invocation, (event) => view.onEvent(event))
  const interval = flags.text('poll-interval')
  const pollMs = interval === undefined ? undefined : durationMs('poll-interval', interval)
  const channel = { follow: flags.isSet('follow'), pollMs, imageKeys: site && imageKeysOf(site) }
  const client = await clientOf(invocation)
  if (flags.isSet('dry-run')) {
    const preview = await client.previewImage(source, { ...options, ...channel })
    await printResource(terminal, formatOf(invocation), preview, (table) => previewText(preview, table))
    return 0
  }
  return view.finish(client.rollOutImage(source, { ...options, ...channel }))
}
