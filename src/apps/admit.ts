import compareBuild from 'semver/functions/compare-build.js'
import valid from 'semver/functions/valid.js'
import { isOperatorRequest } from '../core/model/crypto.ts'
import type { Hash } from '../core/model/ids.ts'
import { compareVersions } from '../core/model/version.ts'
import { MusterError } from '../errors/index.ts'
import { appLimits } from './limits.ts'
import { type AppRecord, isChanging, mayRepeat, rollbackTarget } from './record.ts'
import { type AppRelease, refused, type Verifier } from './release.ts'
import type { AppRequest, SignedAppRequest, Submission } from './request.ts'

/** What decides whether a site accepts a submission. */
export interface Authority {
  readonly networkId: Hash
  readonly history: string
  readonly operators: readonly string[]
  readonly records: readonly AppRecord[]
  /** The highest serial that this server has seen for an application. A restore of etcd does not lower it. */
  readonly highestSerial: (name: string) => number
  readonly crypto: Verifier
}

/** The record after a submission. Pure. Throws ERR_APP_REFUSED, ERR_APP_BUSY. @param release the one that it names */
export function admit(submission: Submission, release: AppRelease | undefined, site: Authority): AppRecord {
  const next =
    submission.kind === 'request' ? requested(submission, release, site) : delegated(release!, site)
  if (release !== undefined) checkPlace(next, release, site.records)
  if (isChanging(next.step)) throw new MusterError('ERR_APP_BUSY', { name: next.name })
  const isRollback = submission.kind === 'request' && submission.request.action.kind === 'rollback'
  return {
    ...next,
    namespace: release?.namespace ?? next.namespace,
    step: 'checking',
    message: '',
    notes: [],
    restoreHints: isRollback || next.step === 'failed' ? next.restoreHints : [],
    hasBegun: false,
    isRollback,
    history: site.history,
    isFromChannel: submission.kind === 'release' && submission.isFromChannel,
    tries: 0,
  }
}

/** Why the delegation of a record does not count; undefined if it does. */
export function lapseOf(
  record: AppRecord,
  site: Pick<Authority, 'operators' | 'highestSerial'>,
): string | undefined {
  if (!site.operators.includes(record.signer)) return 'the operator key that signed its request was removed'
  if (record.serial < site.highestSerial(record.name))
    return 'the site was restored to a time before its latest request'
  return undefined
}

/** By SemVer, and then by the build after a `+`. Other versions, such as dates, compare by their numbers and words. */
export function compareAppVersions(a: string, b: string): number {
  if (valid(a) && valid(b)) return compareBuild(a, b)
  const plain = (version: string): string =>
    version.replace(/^v(?=\d)/, '').replace(/^(\d+\.\d+\.\d+)-/, '$1~')
  return compareVersions(plain(a), plain(b))
}

function requested(
  { request, signer, signature }: SignedAppRequest,
  release: AppRelease | undefined,
  site: Authority,
): AppRecord {
  const { name, serial, backsUp, action } = request
  if (request.networkId !== site.networkId) throw refused('it was made for another site')
  if (
    !isOperatorRequest(site, 'muster/app-request/1', request, {
      signer,
      signature: Buffer.from(signature, 'hex'),
    })
  )
    throw refused('no operator key of this site has signed it')
  const known = site.records.find((each) => each.name === name)
  checkSerial(request, known, site)
  const record = { ...(known ?? blank), name, serial, signer, backsUp }
  if (action.kind !== 'apply') {
    if (known === undefined) throw refused(`the site has no application ${name}`)
    if (action.kind === 'remove') return { ...record, wanted: null, delegation: null }
    const wanted = rollbackTarget(known)
    if (wanted?.release !== action.release) throw refused(`that is not the previous release of ${name}`)
    return { ...record, wanted, delegation: lapseOf(known, site) === undefined ? known.delegation : null }
  }
  if (release?.name !== name) throw refused(`its release is not one of ${name}`)
  if (known === undefined && site.records.length >= appLimits.apps)
    throw refused(`a site has at most ${appLimits.apps} applications`)
  const { version } = release
  const newer = [record.running, record.step === 'failed' ? null : record.wanted].find(
    (each) => each !== null && compareAppVersions(each.version, version) > 0,
  )
  if (newer && !action.mayDowngrade)
    throw refused(`${name} ${version} is older than the site's ${newer.version}`)
  const { values, secrets, secretsKey, delegation } = action
  const kept = action.keepsValues ? (record.running ?? record.wanted) : null
  // A channel that moves on to the same key must not bring back what the operator has just replaced.
  const keepsFloor =
    delegation?.key === record.delegation?.key &&
    delegation !== null &&
    compareAppVersions(record.after, version) > 0
  const others = secretsKey === '' ? site.records.flatMap((each) => each.secretsKeys) : [secretsKey]
  return {
    ...record,
    delegation,
    after: keepsFloor ? record.after : version,
    secretsKeys: [...new Set([...record.secretsKeys, ...others])],
    wanted: {
      release: release.id,
      version,
      values: { ...kept?.values, ...values },
      secrets: kept?.secrets ?? secrets,
    },
  }
}

function checkSerial({ name, serial }: AppRequest, known: AppRecord | undefined, site: Authority): void {
  const highest = Math.max(known?.serial ?? 0, site.highestSerial(name))
  if (serial < highest) throw refused(`the site has a newer request for ${name}`)
  if (serial === known?.serial) {
    if (!mayRepeat(known, site.history)) throw refused(`the site already has this request for ${name}`)
  } else if (serial === highest && serial > 0) throw refused(`a restore has undone this request for ${name}`)
}

function delegated({ id, name, version, signer }: AppRelease, site: Authority): AppRecord {
  const record = site.records.find((each) => each.name === name)
  if (record?.delegation?.key !== signer || record.wanted === null)
    throw refused(`the key that signed it may not release ${name} on this site`)
  const lapse = lapseOf(record, site)
  if (lapse !== undefined) throw refused(`${name} needs \`muster app apply\`, because ${lapse}`)
  if (id === record.wanted.release && mayRepeat(record, site.history)) return record
  if (compareAppVersions(version, record.after) <= 0)
    throw refused(`${name} ${version} is not newer than ${record.after}`)
  // The higher serial ends the delegation if a restore undoes this release.
  return {
    ...record,
    serial: record.serial + 1,
    after: version,
    backsUp: true,
    wanted: { ...record.wanted, release: id, version },
  }
}

function checkPlace(
  record: AppRecord,
  { name, namespace, parts }: AppRelease,
  records: readonly AppRecord[],
): void {
  if (record.installed.length > 0 && record.namespace !== namespace)
    throw refused(
      `${name} runs in the namespace ${record.namespace}, and its volumes cannot move to ${namespace}`,
    )
  for (const other of records.filter((each) => each.name !== name && each.namespace === namespace)) {
    const part = parts.find((each) => other.installed.includes(each.name))
    if (part !== undefined)
      throw refused(`the Helm release ${namespace}/${part.name} belongs to ${other.name}`)
  }
}

const blank: Omit<AppRecord, 'name' | 'serial' | 'signer' | 'backsUp'> = {
  namespace: '',
  namespaces: [],
  delegation: null,
  after: '',
  secretsKeys: [],
  wanted: null,
  running: null,
  previous: null,
  installed: [],
  lastApplied: '',
  leftover: '',
  isIrreversible: false,
  step: 'removed',
  message: '',
  notes: [],
  restoreHints: [],
  hasBegun: false,
  history: '',
  isFromChannel: false,
  isRollback: false,
  touched: [],
  tries: 0,
}
