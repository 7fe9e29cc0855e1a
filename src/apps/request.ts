import {
  boolean,
  type Codec,
  dictionary,
  integer,
  nullable,
  oneOf,
  struct,
  tagged,
  text,
} from '../core/model/codec.ts'
import type { Hash } from '../core/model/ids.ts'
import { pollSecondsMax, pollSecondsMin } from '../core/model/limits.ts'
import type { MaintenanceWindow } from '../core/model/window.ts'
import { windowCodec } from '../core/model/wire.ts'
import { appLimits } from './limits.ts'
import { hashCodec, nameCodec, signatureCodec, type Signed } from './release.ts'

/** What one site adds to a release. */
export interface SiteValues {
  /** A values file for each part that has one. */
  readonly values: Readonly<Record<string, string>>
  /** Sealed with age; empty if there are none. */
  readonly secrets: string
}

/** Lets a release key raise the version of one application. */
export interface Delegation {
  readonly key: string
  /** `oci:REGISTRY/REPOSITORY:TAG`; empty: its releases come only on sticks. */
  readonly channel: string
  readonly intervalSeconds: number
  /** For the channel. `site`: that of the site's rollouts. */
  readonly window: MaintenanceWindow | 'site' | null
}

export type AppAction =
  | ({
      readonly kind: 'apply'
      readonly release: Hash
      readonly delegation: Delegation | null
      readonly mayDowngrade: boolean
      /** Made without a site folder: the site keeps its secrets, and the values of the parts that it does not name. */
      readonly keepsValues: boolean
      /** The age identity that opens the secrets. A stick has none, and relies on the servers' copy. */
      readonly secretsKey: string
    } & SiteValues)
  | { readonly kind: 'rollback'; readonly release: Hash }
  | { readonly kind: 'remove' }

export interface AppRequest {
  readonly networkId: Hash
  readonly name: string
  /** Milliseconds since 1970, so that it rises without asking the site; 0 on install media. */
  readonly serial: number
  readonly backsUp: boolean
  readonly action: AppAction
}

export interface SignedAppRequest extends Signed {
  readonly kind: 'request'
  readonly request: AppRequest
}

/** An operator's request, or a release under a delegation. */
export type Submission =
  | SignedAppRequest
  | { readonly kind: 'release'; readonly release: Hash; readonly isFromChannel: boolean }

const settings = text(appLimits.settingsBytes)
const window: Codec<Delegation['window']> = {
  read: (value, path) => (value === 'site' ? value : nullable(windowCodec).read(value, path)),
}
const delegation = struct({
  key: hashCodec,
  channel: text(512),
  intervalSeconds: integer(pollSecondsMin, pollSecondsMax),
  window,
})
const action = tagged<'kind', AppAction>('kind', {
  apply: struct({
    kind: oneOf('apply'),
    release: hashCodec,
    delegation: nullable(delegation),
    mayDowngrade: boolean,
    values: dictionary(settings, appLimits.parts),
    secrets: settings,
    keepsValues: boolean,
    secretsKey: text(128),
  }),
  rollback: struct({ kind: oneOf('rollback'), release: hashCodec }),
  remove: struct({ kind: oneOf('remove') }),
})

export const submissionCodec: Codec<Submission> = tagged<'kind', Submission>('kind', {
  request: struct({
    kind: oneOf('request'),
    request: struct({ networkId: hashCodec, name: nameCodec, serial: integer(), backsUp: boolean, action }),
    signer: hashCodec,
    signature: signatureCodec,
  }),
  release: struct({ kind: oneOf('release'), release: hashCodec, isFromChannel: boolean }),
})

/** The release that must come with a submission. */
export function releaseIn(submission: Submission): Hash | undefined {
  if (submission.kind === 'release') return submission.release
  const { action } = submission.request
  return action.kind === 'apply' ? action.release : undefined
}
