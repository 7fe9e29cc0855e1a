import { apiVersion, type RolloutResource } from '../../api/resources.ts'
import { configSecretOf } from '../../components/config-request.ts'
import { formatDiagnostic, withoutSecrets } from '../../config/index.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { configRelease } from '../../os/site-config/config-release.ts'
import { withLaterToken } from '../../os/site-config/later-token.ts'
import type { Session } from '../session.ts'
import { specChanges } from '../spec-changes.ts'
import type { ConfigPreview, RolloutOptions, RolloutResult, StrategyOptions } from '../types.ts'
import { validateConfig } from '../validate-config.ts'
import { assessSiteConfig, hasRotatedToken } from './config-impact.ts'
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
  options: RolloutOptions,
): Promise<RolloutResult> {
  return rollOut(session, (await checked(session, text, options)).wanted, options)
}

/** The request of `applyConfig`, as a Secret from which a server takes it. Throws ERR_USAGE. */
export async function exportConfig(
  session: Session,
  text: string,
  options: StrategyOptions,
): Promise<string> {
  const { current, wanted } = await checked(session, text, options)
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
  options: StrategyOptions,
): Promise<{ readonly current: RolloutResource; readonly wanted: NewRelease }> {
  validate(session, text)
  const key = await session.key()
  const current = await readClusterRollout(session)
  await key.open(current.operators)
  session.emit({ type: 'config-preview', preview: await previewOf(session, text, current, options) })
  // A configuration has no version of its own, so the time of the request identifies it for people.
  const { release, chunks } = configRelease(text, new Date().toISOString().slice(0, 19).replace('T', ' '))
  const upload = (): Promise<void> =>
    uploadReleases(
      session,
      { image: null, config: release },
      { onProgress: () => undefined, read: async (chunk) => chunks.get(chunk)! },
    )
  const settings = startSettings(current, 'config', options, release.id)
  return { current, wanted: { kind: 'config', release, settings, upload } }
}

export async function previewConfig(
  session: Session,
  text: string,
  options: StrategyOptions,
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

/** Throws ERR_SITE_CONFIG. */
async function previewOf(
  session: Session,
  text: string,
  current: RolloutResource,
  options: StrategyOptions,
): Promise<ConfigPreview> {
  const { level, items } = current
  const { without } = startSettings(current, 'config', options, configRelease(text, '').release.id)
  const spec = await session.call('GET /v1/spec')
  const { text: before } = await session.call('GET /v1/site-config')
  const { changes, asked, restartsMachines, restartsAgents } = assessSiteConfig(text, {
    text: before,
    spec,
    level,
  })
  await warnOfRotatedToken(session, text)
  const notInForce = new Set(specChanges(spec.spec, asked.after).map(({ key }) => key))
  return {
    apiVersion,
    kind: 'ConfigPreview',
    changes,
    settings: specChanges(asked.before, asked.after)
      .filter(({ key }) => notInForce.has(key))
      .map(({ key, from, to }) => {
        const name = key.split('.').at(-1)
        return { key, from: withoutSecrets(from, name), to: withoutSecrets(to, name) }
      }),
    items: items.map(({ nodeId, name, role, system }) => {
      const effect = system === null ? restartsAgents && 'agent-restarts' : restartsMachines && 'restarts'
      return { nodeId, name, role, consequence: without.includes(nodeId) ? 'left-out' : effect || 'nothing' }
    }),
  }
}

/** A machine that is installed from a file with an old token cannot join. */
async function warnOfRotatedToken(session: Session, text: string): Promise<void> {
  if (!hasRotatedToken(text, (await session.call('GET /v1/token')).token)) return
  session.warn(
    'token-rotated',
    'the token in this file was rotated. Existing nodes keep working with it, but a new or reinstalled\nmachine cannot join. `muster token show` prints the current token.',
  )
}
