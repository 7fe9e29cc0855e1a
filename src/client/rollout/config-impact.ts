import { configBytesMax } from '../../os/site-config/config-release.ts'
import { tokenPrimitives } from '../../components/keys.ts'
import { networkOf, tokenIn } from '../../os/site-config/later-token.ts'
import type { AgentConfig, SiteChange } from '../../config/index.ts'
import { machineKeysChanged, readConfig, siteChanges, siteFileOf } from '../../config/index.ts'
import type { ClusterSpec } from '../../core/model/spec.ts'
import { checkSpecChange } from '../../core/planner/spec-change.ts'
import { parseToken } from '../../core/token/text.ts'
import { MusterError } from '../../errors/index.ts'
import type { SpecResource } from '../../api/resources.ts'
import { specInFile } from './config-settings.ts'

/** What a site has now. */
export interface CurrentConfig {
  /** Text of its file. */
  readonly text: string
  readonly spec: Pick<SpecResource, 'networkId' | 'spec'>
  /** Level of the plan. */
  readonly level: number
}

/** Assesses a valid configuration before it is rolled out, and returns what differs. Throws ERR_SITE_CONFIG if it would break the site. */
export function assessSiteConfig(text: string, current: CurrentConfig): readonly SiteChange[] {
  if (siteFileOf([{ path: '', text }]) === undefined)
    throw refused('it has no token, so it is not the file that all nodes share')
  const bytes = Buffer.byteLength(text)
  if (bytes > configBytesMax) throw refused(`it is ${bytes} bytes long, and the limit is ${configBytesMax}`)
  const after = configOf(text)
  const before = configOf(current.text)
  const { networkId, spec } = current.spec
  if (after?.token !== undefined && networkOf(after.token) !== networkId)
    throw refused('its token belongs to a different network')
  if (after?.tokenFile !== undefined && after.tokenFile !== before?.tokenFile)
    throw refused('the nodes do not have this muster.token_file: put the token itself in the file')
  if (after?.stateDirectory !== before?.stateDirectory)
    throw refused('it changes muster.state_directory, so nodes would lose their identity')
  const [own] = machineKeysChanged(current.text, text)
  if (own !== undefined)
    throw refused(`it changes ${own}, a per-node setting that would then apply to every node`)
  refuseFrozen(specInFile(current.text) ?? spec, specInFile(text) ?? spec, spec, current.level)
  const changes = siteChanges(current.text, text)
  const [newer] = changes.flatMap(
    ({ key }) => /^(machines|labels|location|muster\.lan)\b/.exec(key)?.[0] ?? [],
  )
  if (newer !== undefined && current.level < 6) throw refused(`${newer} needs muster 0.6.0 on every node`)
  return changes
}

/** Whether the token in a configuration predates the last rotation. */
export function hasRotatedToken(text: string, current: string): boolean {
  const [written, valid] = [tokenIn(text), parseToken(current, tokenPrimitives)]
  return written !== undefined && valid.ok && Buffer.compare(written.secret, valid.token.secret) !== 0
}

function configOf(text: string): AgentConfig | undefined {
  return readConfig([{ path: 'site.yaml', text }], 'agent').config
}

/** Refuses new values for settings that bootstrap has fixed. An unchanged value may differ from the plan. */
function refuseFrozen(before: ClusterSpec, after: ClusterSpec, spec: ClusterSpec, level: number): void {
  const [changed, differs] = [before, spec].map((each) => {
    const verdict = checkSpecChange(each, after, level)
    return verdict.allowed ? [] : verdict.frozen
  })
  const found = differs?.find(({ key }) => changed?.some((one) => one.key === key))
  if (found === undefined) return
  throw refused(`${found.key} was fixed to ${found.is} at bootstrap, and cannot change to ${found.wanted}`)
}

function refused(detail: string): MusterError {
  return new MusterError('ERR_SITE_CONFIG', { detail })
}
