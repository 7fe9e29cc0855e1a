import type { AppDiff, AppItem } from '../../../api/app-resources.ts'
import { appLimits } from '../../../apps/limits.ts'
import { hashCodec, nameCodec, versionCodec } from '../../../apps/release.ts'
import { type Submission, submissionCodec } from '../../../apps/request.ts'
import {
  boolean,
  type Codec,
  dictionary,
  integer,
  list,
  nullable,
  oneOf,
  ownState,
  tagged,
  text,
} from '../../../core/model/codec.ts'
import type { Hash } from '../../../core/model/ids.ts'
import { membersMax } from '../../../core/model/limits.ts'

// The messages of `/muster/apps/1`, as JSON (docs/internals/protocol.md). Readers skip unknown keys.

/** What a server tells every node. It has no values and no secrets. */
export interface Announcement {
  readonly items: readonly AppItem[]
  /** The releases whose images every node keeps. */
  readonly held: readonly Hash[]
  /** The highest serial of each application. */
  readonly serials: Readonly<Record<string, number>>
}

/** A node's response to an announcement. */
export interface Report {
  /** The held releases whose images are in its containerd. */
  readonly ready: readonly Hash[]
  /** Its progress with the others, or why it makes none. */
  readonly details: Readonly<Record<Hash, string>>
  /** Those for which its disk is too small. */
  readonly tooLarge: readonly Hash[]
  /** It has just joined or returned, and should get no pods before it has the images. */
  readonly isNew: boolean
}

export type Question =
  | { readonly kind: 'announce'; readonly announcement: Announcement }
  | { readonly kind: 'submit'; readonly submission: Submission; readonly isDryRun: boolean }
  | { readonly kind: 'diff'; readonly submission: Submission }
  | { readonly kind: 'list' }

const heldMax = 5 * appLimits.apps
const message = text(appLimits.messageLength)
const version = ownState({ release: hashCodec, version: versionCodec })
const releases = list(hashCodec, heldMax)

export const itemsCodec: Codec<readonly AppItem[]> = list(
  ownState({
    name: nameCodec,
    namespace: nameCodec,
    serial: integer(),
    step: oneOf(
      'checking',
      'spreading',
      'waiting',
      'backing-up',
      'upgrading',
      'verifying',
      'pruning',
      'rolling-back',
      'running',
      'failed',
      'removed',
    ),
    message,
    wanted: nullable(version),
    running: nullable(version),
    previous: nullable(version),
    settings: { read: (value, path) => (value === undefined ? undefined : hashCodec.read(value, path)) },
    isRollback: boolean,
    channel: message,
    releaseKey: { read: (value, path) => (value === undefined ? undefined : message.read(value, path)) },
    workloads: {
      read: (value, path) =>
        value === undefined ? undefined : list(message, appLimits.workloads).read(value, path),
    },
    lacking: list(message, membersMax),
    notes: list(message, appLimits.notes),
  }),
  appLimits.apps,
)

export const reportCodec: Codec<Report> = ownState({
  ready: releases,
  details: dictionary(message, heldMax),
  tooLarge: releases,
  isNew: boolean,
})

export const diffCodec: Codec<Omit<AppDiff, 'apiVersion' | 'kind'>> = ownState({
  from: nullable(version),
  to: version,
  items: list(
    ownState({
      action: oneOf('add', 'change', 'prune', 'keep'),
      object: message,
      fields: list(message, appLimits.diffFields + 1),
    }),
    appLimits.diffObjects,
  ),
})

export const questionCodec: Codec<Question> = tagged<'kind', Question>('kind', {
  announce: ownState({
    kind: oneOf('announce'),
    announcement: ownState({ items: itemsCodec, held: releases, serials: dictionary(integer(), 1_024) }),
  }),
  submit: ownState({ kind: oneOf('submit'), submission: submissionCodec, isDryRun: boolean }),
  diff: ownState({ kind: oneOf('diff'), submission: submissionCodec }),
  list: ownState({ kind: oneOf('list') }),
})

export function clipped(line: string): string {
  return line.replaceAll(/[\s\p{Cc}]+/gu, ' ').slice(0, appLimits.messageLength)
}
