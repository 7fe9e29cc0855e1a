import { actionsOf } from './config-actions.ts'
import { apiVersion, type RolloutResource } from '../../api/resources.ts'
import { configSecretOf } from '../../components/config-request.ts'
import { type ChangeAction, formatDiagnostic, withoutSecrets } from '../../config/index.ts'
import { hasCode, messageOf, MusterError, usage } from '../../errors/index.ts'
import { configRelease } from '../../os/site-config/config-release.ts'
import { withLaterToken } from '../../os/site-config/later-token.ts'
import type { Session } from '../session.ts'
import { takeSettings } from '../spec.ts'
import type {
  ConfigPreview,
  RolloutOptions,
  RolloutResult,
  SettingsOptions,
  StrategyOptions,
} from '../types.ts'
import { validateConfig } from '../validate-config.ts'
import { assessSiteConfig, hasRotatedToken } from './config-impact.ts'
import { settingsToApply, specInFile } from './config-settings.ts'
import { readClusterRollout, rolloutRequest, startSettings } from './requests.ts'
import { changeFor, isRequested, type NewRelease, rollOut, warnOfEffects } from './start.ts'
import { uploadReleases } from './upload.ts'

/** With the current token, so that new install media can be made of it. */
export async function readSiteConfig(session: Session): Promise<string> {
  const { text } = await session.call('GET /v1/site-config')
  return withLaterToken(text, (await session.call('GET /v1/token')).token)
}

export async function applyConfig(
  session: Session,
  text: string,
  options: RolloutOptions & SettingsOptions,
): Promise<RolloutResult> {
  const { wanted, keys } = await checked(session, text, options)
  if (keys.length === 0) return rollOut(session, wanted, options)
  const { applied } = await takeSettings(session, specInFile(text)!, keys)
  if (!applied)
    throw unfinished('The voters have not applied the cluster settings yet, and the rollout has not started')
  session.emit({ type: 'waiting', message: 'The cluster settings are applied.', status: undefined })
  return rollOut(session, wanted, options).catch((error: unknown) => {
    if (!hasCode(error, 'ERR_ORDER_REFUSED', 'ERR_ROLLOUT_REPLACED')) throw error
    throw unfinished(`Only the cluster settings are applied. ${messageOf(error).replace(/\.$/, '')}`)
  })
}

function unfinished(detail: string): MusterError {
  const remedy = '`muster why` lists what is pending. Run `muster config apply` again to complete the change.'
  return new MusterError('ERR_PENDING', { detail, remedy })
}

/** The request of `applyConfig`, as a Secret from which a server takes it. Throws ERR_USAGE. */
export async function exportConfig(
  session: Session,
  text: string,
  options: StrategyOptions & SettingsOptions,
): Promise<string> {
  const { current, wanted, keys } = await checked(session, text, options)
  if (keys.length > 0)
    throw usage(
      `an export cannot change cluster settings (${keys.join(', ')}): run \`muster spec set\` first`,
    )
  if (isRequested(current, wanted))
    throw usage('this configuration was already requested, so there is nothing to export')
  warnOfEffects(session, current, wanted, options)
  const key = await session.key()
  const { signed } = await rolloutRequest(key, current, changeFor(session, current, wanted))
  return configSecretOf({ signed, text }, wanted.release.version, {
    servers: current.items.filter(({ role }) => role === 'control-plane').map(({ nodeId }) => nodeId),
    operator: (await key.open(current.operators)).publicKey,
  })
}

/** Everything that can be checked is checked before anything is uploaded or signed. */
async function checked(
  session: Session,
  text: string,
  options: StrategyOptions & SettingsOptions,
): Promise<{
  readonly current: RolloutResource
  readonly wanted: NewRelease
  readonly keys: readonly string[]
}> {
  validate(session, text)
  const key = await session.key()
  const current = await readClusterRollout(session)
  await key.open(current.operators)
  const preview = await previewOf(session, text, current, options)
  session.emit({ type: 'config-preview', preview })
  // A configuration has no version of its own, so the time of the request identifies it for people.
  const { release, chunks } = configRelease(text, new Date().toISOString().slice(0, 19).replace('T', ' '))
  const upload = (): Promise<void> =>
    uploadReleases(
      session,
      { image: null, config: release },
      { onProgress: () => undefined, read: async (chunk) => chunks.get(chunk)! },
    )
  const settings = startSettings(current, 'config', options, release.id)
  const keys = preview.settings.map((each) => each.key)
  return { current, wanted: { kind: 'config', release, settings, upload }, keys }
}

export async function previewConfig(
  session: Session,
  text: string,
  options: StrategyOptions & SettingsOptions,
): Promise<ConfigPreview> {
  validate(session, text)
  return previewOf(session, text, await readClusterRollout(session), options)
}

/** Emits each error as a warning, and throws ERR_CONFIG_INVALID. */
function validate(session: Session, text: string): void {
  const { diagnostics } = validateConfig([{ path: 'site.yaml', text }])
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  for (const error of errors) session.warn('invalid-config', formatDiagnostic(error, { colour: false }))
  if (errors.length > 0) throw new MusterError('ERR_CONFIG_INVALID', { count: errors.length })
}

/** Throws ERR_SITE_CONFIG, ERR_SITE_SETTINGS. */
async function previewOf(
  session: Session,
  text: string,
  current: RolloutResource,
  options: StrategyOptions & SettingsOptions,
): Promise<ConfigPreview> {
  const { level, items } = current
  const { without } = startSettings(current, 'config', options, configRelease(text, '').release.id)
  const spec = await session.call('GET /v1/spec')
  const { text: before } = await session.call('GET /v1/site-config')
  const changes = assessSiteConfig(text, { text: before, spec, level })
  // Below level 6, the responding node may be too old to tell.
  const machines = level < 6 ? [] : (await session.call('GET /v1/machines')).items
  const reports = new Map(machines.map(({ nodeId, report }) => [nodeId, report]))
  const { actions, unmatched, overriding } = actionsOf(
    before,
    text,
    items.map((item) => ({
      ...item,
      hasImage: item.system !== null,
      canReload: level >= 6,
      report: reports.get(item.nodeId) ?? null,
    })),
  )
  for (const name of unmatched)
    session.warn('rule-unmatched', `no node matches the rule ${name}; see \`muster get machines -o wide\``)
  for (const file of overriding)
    session.warn(
      'rule-overridden',
      `${file} overrides the rules for that node; \`muster config import\` takes it in`,
    )
  const nodes = items.map(({ nodeId, name, role }) => {
    const consequence = consequences[actions.get(nodeId) ?? 'unknown']
    return { nodeId, name, role, consequence: without.includes(nodeId) ? 'left-out' : consequence }
  })
  const rebooting = nodes.filter(({ consequence }) => consequence === 'restarts').map(({ name }) => name)
  await warnOfRotatedToken(session, text)
  const { admission } = await session.call('GET /v1/access')
  return {
    apiVersion,
    kind: 'ConfigPreview',
    changes,
    settings: settingsToApply(text, { text: before, spec: spec.spec, admission }, options).map(
      ({ key, from, to }) => {
        const name = key.split('.').at(-1)
        return { key, from: withoutSecrets(from, name), to: withoutSecrets(to, name) }
      },
    ),
    items: nodes,
    pauses: rebooting.length === 0 ? [] : await pausesOf(session, rebooting, items.length),
  }
}

const consequences: Readonly<
  Record<ChangeAction | 'unknown', ConfigPreview['items'][number]['consequence']>
> = {
  nothing: 'nothing',
  live: 'applies',
  agent: 'agent-restarts',
  k3s: 'k3s-restarts',
  reboot: 'restarts',
  unknown: 'unknown',
}

/** Pods with a local volume cannot move, and on a single node none can. */
async function pausesOf(
  session: Session,
  rebooting: readonly string[],
  count: number,
): Promise<ConfigPreview['pauses']> {
  const [volumes, apps] = await Promise.all([session.call('GET /v1/volumes'), session.call('GET /v1/apps')])
  const running = apps.items.filter((app) => app.running !== null)
  const held = volumes.items
    .filter(
      ({ node, claim, state, isReleased }) =>
        rebooting.includes(node) && claim && state === 'available' && !isReleased,
    )
    .map(({ node, claim }) => {
      const [namespace = ''] = claim.split('/')
      return { application: running.find((app) => app.namespace === namespace)?.name ?? namespace, node }
    })
  const all = count === 1 ? running.map(({ name }) => ({ application: name, node: rebooting[0]! })) : []
  return [...new Map([...held, ...all].map((one) => [`${one.application} ${one.node}`, one])).values()]
}

/** A machine that is installed from a file with an old token cannot join. */
async function warnOfRotatedToken(session: Session, text: string): Promise<void> {
  if (!hasRotatedToken(text, (await session.call('GET /v1/token')).token)) return
  session.warn(
    'token-rotated',
    'the token in this file was rotated. Existing nodes keep working with it, but a new or reinstalled\nmachine cannot join. `muster token show` prints the current token.',
  )
}
