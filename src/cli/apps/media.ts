import { existsSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { RolloutResource } from '../../api/resources.ts'
import { joinPacks, type PackContent, packOf } from '../../apps/pack.ts'
import { stickLabel } from '../../apps/places.ts'
import { bytesOf, megabytes } from '../../apps/release.ts'
import { settingsDigest } from '../../apps/settings-digest.ts'
import { writeStick } from '../../apps/stick-files.ts'
import { type MediaTerms, networkIdOf, openDelivery, packForMedia } from '../../client/apps/delivery.ts'
import { packOfImage } from '../../client/apps/stick-image.ts'
import { hasCluster } from '../../client/folder/cluster.ts'
import { isTokenOf } from '../../client/folder/config.ts'
import { secretsForMedia } from '../../client/folder/media-secrets.ts'
import { noteSeen } from '../../client/folder/seen.ts'
import { parseFolderConfig, usableConfig } from '../../client/folder/tokens.ts'
import { inspectToken, KeyFile, readOperatorKey } from '../../client/operator.ts'
import { reviewSettings } from '../../client/review.ts'
import type { SigningReview } from '../../client/types.ts'
import { fieldsOf, parseJson } from '../../core/model/json.ts'
import { MusterError } from '../../errors/index.ts'
import { signingKey } from '../../os/image/signing.ts'
import { isInRegistry } from '../../os/model/source-name.ts'
import { unlessMissing } from '../../system/files.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { confirmSigning, operatorKeyPath } from '../operator-key.ts'
import { sharedPassphraseOf } from '../site-access.ts'
import { appOptionsOf } from './options.ts'

type Sources = Readonly<Record<string, string>>

/**
 * The applications of `muster iso --app`, with the source of each by its name. They are checked before the ISO is made.
 * @param earlier those of the last ISO, which stay unless the flag has another release
 */
export async function appsForIso(
  invocation: Invocation,
  config: string,
  earlier: Sources,
  stack: AsyncDisposableStack,
): Promise<{ readonly content: PackContent | undefined; readonly sources: Sources }> {
  const { site, flags, terminal } = invocation
  const token = parseFolderConfig('site.yaml', config)?.token
  if (site === undefined || token === undefined || !isTokenOf(site, token))
    throw usage("--app needs the site's own folder, whose operator key signs the request")
  const path = site.path('operatorKey')
  const terms = await termsOf(invocation, 'iso', path, token)
  // A cluster that runs knows all its keys.
  if (terms.key.publicKey !== inspectToken(token).operatorKey && !hasCluster(site))
    throw new MusterError('ERR_OPERATOR_KEY', { detail: `${path} is not the key that the ISO's token names` })
  const typed = await appPacks(invocation, flags.texts('app'), terms, stack)
  const others = Object.entries(earlier).filter(([name]) => !typed.has(name))
  const missing = others.filter(([, each]) => !isInRegistry(each) && !existsSync(each))
  for (const [name, source] of missing) {
    if (!hasCluster(site))
      throw usage(
        `the last ISO had ${source}, which is missing: build it with \`muster app build\`, or pass --forget ${name}`,
      )
    terminal.stderr.write(`${source} is not on this computer, so new machines get ${name} from the site.\n`)
  }
  const all = [
    ...(await appPacks(
      invocation,
      others.filter((each) => !missing.includes(each)).map(([, each]) => each),
      terms,
      stack,
    )),
    ...typed,
  ].toSorted(([a], [b]) => a.localeCompare(b))
  return {
    content: all.length === 0 ? undefined : joinPacks(all.map(([, { pack }]) => pack)),
    sources: Object.fromEntries([...all.map(([name, { source }]) => [name, source] as const), ...missing]),
  }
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
  const forOneSite = ['image', 'operator-key', 'values', 'follow', 'delegate', 'downgrade', 'no-backup'].find(
    (name) => flags.isSet(name),
  )
  if (site === undefined && forOneSite !== undefined) throw usage(`--${forOneSite} needs a site folder`)
  await using stack = new AsyncDisposableStack()
  const terms =
    site && (await termsOf(invocation, 'stick', operatorKeyPath(invocation), usableConfig(site).token))
  const packs = [...(await appPacks(invocation, flags.texts('app'), terms, stack)).values()].map(
    ({ pack }) => pack,
  )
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
  sources: readonly string[],
  terms: MediaTerms | undefined,
  stack: AsyncDisposableStack,
): Promise<ReadonlyMap<string, { readonly source: string; readonly pack: PackContent }>> {
  const { site, flags } = invocation
  const architecture = terms?.kind === 'iso' ? flags.text('arch') : undefined
  const packs = new Map<string, { readonly source: string; readonly pack: PackContent }>()
  for (const source of sources) {
    const delivery = stack.use(await openDelivery(source, appOptionsOf(invocation)))
    const { release, read } = delivery
    const action = { ...delivery.action, ...(site && (await secretsForMedia(site, delivery.action))) }
    if (packs.has(release.name)) throw usage(`--app names two releases of ${release.name}`)
    if (architecture !== undefined && !release.architectures.includes(architecture))
      throw usage(`${source} is not built for ${architecture}`)
    packs.set(release.name, {
      source,
      pack: await (terms ? packForMedia({ ...delivery, action }, terms) : packOf(release, read)),
    })
    if (site) await noteSeen(site, `app/${release.name}`, [settingsDigest(action)]).catch(() => undefined)
  }
  return packs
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
    if (
      !(await confirmSigning({ ...invocation, host: 'the site' }, review, async () => site!.settings().name))
    )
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
