import { stat } from 'node:fs/promises'
import type { RolloutResource } from '../../api/resources.ts'
import { joinPacks, type PackContent, packOf } from '../../apps/pack.ts'
import { stickLabel } from '../../apps/places.ts'
import { bytesOf, megabytes } from '../../apps/release.ts'
import { writeStick } from '../../apps/stick-files.ts'
import { type MediaTerms, networkIdOf, openDelivery, packForMedia } from '../../client/apps/delivery.ts'
import { packOfImage } from '../../client/apps/stick-image.ts'
import { parseFolderConfig, usableConfig } from '../../client/folder/tokens.ts'
import { inspectToken, KeyFile, readOperatorKey } from '../../client/operator.ts'
import { reviewSettings } from '../../client/review.ts'
import type { SigningReview } from '../../client/types.ts'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { MusterError } from '../../errors/index.ts'
import { signingKey } from '../../os/image/signing.ts'
import { unlessMissing } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { confirmSigning, operatorKeyPath } from '../operator-key.ts'
import { sharedPassphraseOf } from '../site-access.ts'
import { appOptionsOf } from './options.ts'

/** The applications of `muster iso --app`. They are checked before the ISO is made. */
export async function appsForIso(
  invocation: Invocation,
  config: string,
  architecture: string,
  stack: AsyncDisposableStack,
): Promise<PackContent> {
  const [path, token] = [invocation.site?.path('operatorKey'), parseFolderConfig('site.yaml', config)?.token]
  if (path === undefined || token === undefined)
    throw usage('--app needs a site folder, whose operator key signs the request')
  const terms = await termsOf(invocation, 'iso', path, token)
  if (terms.key.publicKey !== inspectToken(token).operatorKey)
    throw new MusterError('ERR_OPERATOR_KEY', { detail: `${path} is not the key that the ISO's token names` })
  return joinPacks(await appPacks(invocation, terms, stack, architecture))
}

export async function makeStick(invocation: Invocation): Promise<void> {
  const {
    words: [directory = ''],
    flags,
    site,
    terminal,
    signal,
  } = invocation
  if (!flags.isSet('app') && !flags.isSet('image')) throw usage('pass --app RELEASE, --image SOURCE or both')
  if ((await unlessMissing(stat(directory)))?.isDirectory() !== true)
    throw usage(`${directory} is not a directory: mount the stick, and name its top directory`)
  const forOneSite = ['image', 'key', 'values', 'follow', 'delegate', 'downgrade', 'no-backup'].find((name) =>
    flags.isSet(name),
  )
  if (site === undefined && forOneSite !== undefined) throw usage(`--${forOneSite} needs a site folder`)
  await using stack = new AsyncDisposableStack()
  const terms =
    site && (await termsOf(invocation, 'stick', operatorKeyPath(invocation), usableConfig(site).token))
  const packs = await appPacks(invocation, terms, stack)
  const content = joinPacks(
    terms && flags.isSet('image') ? [...packs, stack.use(await imagePack(invocation, terms))] : packs,
  )
  terminal.stderr.write(`writing ${megabytes(bytesOf(content.chunks))} to ${directory}\n`)
  await writeStick(directory, content, signal)
  const where = site === undefined ? "a site that has delegated to the release's key" : site.settings().name
  terminal.stdout.write(
    `Plug the stick into any node of ${where}. It must be FAT32, with the label ${stickLabel}.\n`,
  )
}

async function termsOf(
  invocation: Invocation,
  kind: MediaTerms['kind'],
  path: string,
  token: string,
): Promise<MediaTerms> {
  const { flags } = invocation
  const key = await (await readOperatorKey(path)).open(() => sharedPassphraseOf(invocation, path))
  return {
    kind,
    key,
    networkId: networkIdOf(token),
    backsUp: !flags.isSet('no-backup'),
    mayDowngrade: flags.isSet('downgrade'),
  }
}

async function appPacks(
  invocation: Invocation,
  terms: MediaTerms | undefined,
  stack: AsyncDisposableStack,
  architecture?: string,
): Promise<readonly PackContent[]> {
  const packs = new Map<string, PackContent>()
  for (const source of invocation.flags.texts('app')) {
    const delivery = stack.use(await openDelivery(source, appOptionsOf(invocation)))
    const { release, read } = delivery
    if (packs.has(release.name)) throw usage(`--app names two releases of ${release.name}`)
    if (architecture !== undefined && !release.architectures.includes(architecture))
      throw usage(`${source} is not built for ${architecture}`)
    packs.set(release.name, await (terms ? packForMedia(delivery, terms) : packOf(release, read)))
  }
  return [...packs.values()]
}

function imagePack(invocation: Invocation, { networkId }: MediaTerms): ReturnType<typeof packOfImage> {
  const { flags, site, signal } = invocation
  const [saved, path] = [flags.text('rollout'), operatorKeyPath(invocation)]
  const rollout = fieldsOf(saved && parseJson(readSavedText(saved)))
  if (rollout['kind'] !== 'Rollout' || rollout['networkId'] !== networkId || !rollout['clusterId'])
    throw usage(
      "--image needs this site's rollout settings: run `muster rollout status -o json > rollout.json` in its folder while you can reach it",
    )
  const confirm = async (review: SigningReview): Promise<void> => {
    if (!(await confirmSigning({ ...invocation, host: 'the site' }, review)))
      throw new MusterError('ERR_NOT_CONFIRMED')
  }
  const key = new KeyFile(
    path,
    () => sharedPassphraseOf(invocation, path),
    (...request) => reviewSettings({ confirm }, ...request),
  )
  const imageKeys = [signingKey(site!.path('imageKey'), false).publicPem]
  return packOfImage(flags.texts('image'), {
    rollout: rollout as unknown as RolloutResource,
    imageKeys,
    key,
    signal,
  })
}
