import { configBytesMax } from '../../components/config-release.ts'
import { tokenPrimitives } from '../../components/keys.ts'
import { networkOf, tokenIn } from '../../components/site-config.ts'
import type { AgentConfig, SiteChange } from '../../config/index.ts'
import {
  isSameForMember,
  machineKeysChanged,
  readConfig,
  siteChanges,
  siteFileOf,
} from '../../config/index.ts'
import type { ClusterSpec } from '../../core/model/spec.ts'
import { checkSpecChange } from '../../core/planner/spec-change.ts'
import { parseToken } from '../../core/token/text.ts'
import { MusterError } from '../../errors/index.ts'
import { loadToken, specOf } from '../token-config.ts'
import type { SpecResource } from '../../api/resources.ts'

export { configRelease } from '../../components/config-release.ts'

/** What a site has now. */
export interface CurrentConfig {
  /** Text of its file. */
  readonly text: string
  readonly spec: Pick<SpecResource, 'networkId' | 'spec'>
  /** Level of the plan. */
  readonly level: number
}

/** What another configuration changes on the machines of a site. */
export interface ConfigImpact {
  readonly changes: readonly SiteChange[]
  /** Whether machines that run an image restart for it. */
  readonly restartsMachines: boolean
  /** Whether agents on other systems start again for it. */
  readonly restartsAgents: boolean
  /** The settings of the cluster that the files ask for. Since the founding, only the plan changes them. */
  readonly asked: { readonly before: ClusterSpec; readonly after: ClusterSpec }
}

/** Judges a valid configuration before it is ordered for a site. Throws ERR_SITE_CONFIG if it could not go on with it. */
export function judgeSiteConfig(text: string, present: CurrentConfig): ConfigImpact {
  if (siteFileOf([{ path: '', text }]) === undefined)
    throw refused('it has no token, so it is not the file that all machines share')
  const bytes = Buffer.byteLength(text)
  if (bytes > configBytesMax) throw refused(`it has ${bytes} bytes, and may have ${configBytesMax}`)
  const after = configOf(text)
  const before = configOf(present.text)
  const { networkId, spec } = present.spec
  if (after?.token !== undefined && networkOf(after.token) !== networkId)
    throw refused('its token is of another network')
  if (after?.tokenFile !== undefined && after.tokenFile !== before?.tokenFile)
    throw refused('the machines have no such muster.token_file: write the token itself')
  if (after?.stateDirectory !== before?.stateDirectory)
    throw refused('with another muster.state_directory, machines would lose their identity')
  const [own] = machineKeysChanged(present.text, text)
  if (own !== undefined)
    throw refused(`it changes ${own}, which is of one machine alone: the others would have it as well`)
  const asked = { before: specFrom(before) ?? spec, after: specFrom(after) ?? spec }
  refuseFrozen(asked, spec, present.level)
  const restartsFor = (reader: 'machine' | 'agent'): boolean => {
    const [one, other] = [configOf(present.text, reader), configOf(text, reader)]
    return one === undefined || other === undefined || !isSameForMember(one, other, reader)
  }
  return {
    changes: siteChanges(present.text, text),
    restartsMachines: restartsFor('machine'),
    restartsAgents: restartsFor('agent'),
    asked,
  }
}

/** Whether a site's file has another secret than the token with which machines join now. */
export function hasEndedToken(text: string, current: string): boolean {
  const [written, valid] = [tokenIn(text), parseToken(current, tokenPrimitives)]
  return written !== undefined && valid.ok && Buffer.compare(written.secret, valid.token.secret) !== 0
}

function configOf(text: string, reader: 'machine' | 'agent' = 'agent'): AgentConfig | undefined {
  return readConfig([{ path: 'site.yaml', text }], reader).config
}

/** With a token in a file, only that of the machines would count. */
function specFrom(config: AgentConfig | undefined): ClusterSpec | undefined {
  return config?.token === undefined ? config?.spec : specOf(config, loadToken(config, ''))
}

/** Refuses new values for what the founding has fixed. Old files may say something else than the plan. */
function refuseFrozen({ before, after }: ConfigImpact['asked'], spec: ClusterSpec, level: number): void {
  const [changed, differs] = [before, spec].map((each) => {
    const verdict = checkSpecChange(each, after, level)
    return verdict.allowed ? [] : verdict.frozen
  })
  const found = differs?.find(({ key }) => changed?.some((one) => one.key === key))
  if (found === undefined) return
  throw refused(`${found.key} is ${found.is} since the founding, and can never become ${found.wanted}`)
}

function refused(detail: string): MusterError {
  return new MusterError('ERR_SITE_CONFIG', { detail })
}
