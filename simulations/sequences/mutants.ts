import type { Edit } from '../mutants/mutant.ts'

/** A fix that is taken out. The sequence of the same name in `cases.ts` must then contradict this belief. */
interface Mutant {
  readonly name: string
  readonly breaks: string
  readonly edits: readonly Edit[]
}

function mutant(
  name: string,
  breaks: string,
  ...edits: readonly [file: string, find: string, replace: string][]
): Mutant {
  return {
    name,
    breaks,
    edits: edits.map(([file, find, replace]) => ({ file: `src/${file}.ts`, find, replace })),
  }
}

export const mutants: readonly Mutant[] = [
  mutant('volume-absent-node-has-old-data', 'data', [
    'agent/features/volumes/start-guard',
    'checked !== history',
    'false',
  ]),
  mutant('volume-heal-keeps-this-side', 'data', [
    'agent/features/volumes/protection/peers',
    'isConnected: isLinked && !isApart',
    'isConnected: isLinked',
  ]),
  mutant('volume-heal-keeps-this-side', 'way back', [
    'client/recovery/volumes',
    'volumes.length === 0',
    'true',
  ]),
  mutant('config-apply-resumes-a-paused-image', 'isPaused', [
    'client/rollout/requests',
    'isRepeated || joinsRollout(current, kind)',
    'false',
  ]),
  mutant('connect-accepts-a-rotated-token', 'connects', [
    'agent/operator-gate',
    'isTokenDelivered(source)',
    'false',
  ]),
  mutant('folder-follows-interrupted-changes', 'folder', ['cli/site-updates', 'newToken ?? []', '[]']),
  mutant(
    'interrupted-rekey-keeps-the-token',
    'token',
    ['client/recovery/intent', 'const next = rotatesToken', 'const next = false'],
    [
      'client/recovery/intent',
      'token: next?.token',
      "token: (await (await import('../access.ts')).rotateToken(session)).token",
    ],
  ),
  mutant('interrupted-token-rotation', 'way in', ['client/admission', 'session.onToken?.(', 'void (']),
  mutant(
    'lost-site-trusts-the-removed-key',
    'keys',
    [
      'agent/features/backups/index',
      'token.siteConfig()',
      'context.ownConfig.site.own().then((file) => file?.text)',
    ],
    ['client/recovery/site-file', 'token.operatorKey !== publicKey', 'false'],
  ),
  mutant('old-backup-needs-the-stolen-key', 'succeeds', [
    'client/backups',
    'session.key(keyPath)',
    'session.key()',
  ]),
  mutant(
    'replacement-server-runs-the-old-configuration',
    'manifests',
    ['core/planner/outdated', 'isOutdated(members.get(id), rollout)', 'false'],
    ['agent/features/manifests/verdict', "return 'ConfigOutdated'", "return 'Apply'"],
  ),
  mutant('reset-after-token-rotation', 'members', ['os/boot/keep-token', 'change !== undefined', 'false']),
  mutant('restore-on-fewer-machines', 'way out', ['client/recovery/epoch', 'lack !== undefined;', 'false;']),
  mutant('restores-delete-the-way-back', 'way back', [
    'core/backups/retention',
    '...former.flatMap(',
    '...former.slice(0, formerKept).flatMap(',
  ]),
  mutant('voucher-of-a-second-key-splits-the-site', 'one cluster', [
    'client/access',
    "'operators' in site &&",
    'false &&',
  ]),
  mutant('worker-stops-copying-backups', 'backed up', ['core/backups/schedule', ', ...shown) + 1', ') + 1']),
  mutant('full-disk-deletes-the-history', 'way back', [
    'agent/features/backups/holdings',
    'totalBytes * diskShare',
    'await this.#store.spareBytes()',
  ]),
  mutant('deleted-copy-still-counts', 'backed up', [
    'agent/features/backups/holdings',
    '!(await exists(backup.path))',
    'false',
  ]),
  mutant('no-copy-after-a-full-disk', 'backed up', [
    'agent/features/backups/controller',
    'if (this.#hasRoom) ',
    '',
  ]),
  mutant(
    'volume-survivor-has-old-data',
    'data',
    ['client/recovery/epoch', 'isIntact ? noneOutdated', 'true ? noneOutdated'],
    // A second line of defence.
    ['agent/features/volumes/start-guard', 'checked !== history', 'false'],
  ),
  mutant('volume-reset-erases-what-a-restore-replaced', 'nothing erased', [
    'agent/features/volumes/protection/driver',
    "isMoved: source === 'live'",
    'isMoved: true',
  ]),
  mutant('volume-order-is-lost', 'data', [
    'agent/features/volumes/protection/taker',
    'lastOrders[at]! + 1',
    '0',
  ]),
  mutant('volume-is-protected-by-other-data', 'protected', [
    'agent/features/volumes/protection/present',
    'directory === directoryOf(path).name',
    'true',
  ]),
  mutant('remove-succeeds-without-a-quorum', 'exit code', [
    'client/nodes',
    'await session.lostQuorum()',
    'undefined',
  ]),
  mutant('withdrawn-image-is-booted', 'held', [
    'core/planner/schedule',
    'channelWait(input, input.view, found)',
    'undefined',
  ]),
  mutant(
    'heal-brings-a-removed-key-back',
    'keys',
    ['core/node/epochs', 'revoked.keys.find((key) => keys.includes(key))', 'revoked.keys.find(() => false)'],
    ['client/recovery/revocations', '!own.keys.includes(key)', 'false'],
  ),
]
