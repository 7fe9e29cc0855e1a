import type { keySections, OperationName } from './operations/names.ts'
import type { Overlap, Sequence, Step } from './sequence.ts'

function fixed(
  name: string,
  site: Pick<Sequence, 'nodes' | 'hasVoucher' | 'hasFolder' | 'hasShop' | 'offsite' | 'losesDisk'>,
  ...steps: readonly (Step | OperationName)[]
): Sequence {
  return {
    name: `--case ${name}`,
    seed: 1,
    ...site,
    steps: steps.map((run) => (typeof run === 'string' ? { run } : run)),
  }
}

function overlapping(
  name: string,
  [first, phase, second]: readonly [string, string, string],
  choices: Overlap['choices'] = {},
): Sequence {
  const calm = { clock: 'right', days: 0, full: 'none', isShareFull: false, ending: 'none', home: 'spare' }
  return {
    ...fixed(name, { nodes: 2, hasShop: true }),
    overlap: { first, phase, second, choices: { ...calm, ...choices } },
  }
}

function following(...sections: readonly (typeof keySections)[number][]): readonly Step[] {
  return sections.map((section) => ({ run: 'keys.md', choices: { section } }))
}

const cut = { of: 'writes', at: 1 } as const
const removeFirstKey: Step = { run: 'operator remove', choices: { key: 'first.key' } }
const noFlags = { hasWindow: false, isWorkerExcluded: false }

/** Sequences that once went wrong, each named for its fault, and those of the manual. */
export const cases: readonly Sequence[] = [
  fixed(
    'abandoned-upload-blocks',
    { nodes: 2 },
    { run: 'upgrade', choices: { ...noFlags, hasWindow: true } },
    { run: 'upgrade', cut, choices: noFlags },
    { run: 'rollout resume', choices: { window: 'always' } },
  ),
  fixed(
    'reverted-image-boots',
    { nodes: 1 },
    ...['to no image', 'during a power cut'].flatMap((revert): Step[] => [
      { run: 'rollout resume', choices: { window: 'later' } },
      { run: 'rollout delegate', choices: { isSuspended: false, revert } },
    ]),
  ),
  fixed(
    'from-kubernetes',
    { nodes: 2 },
    { run: 'config apply, through Git', choices: { ...noFlags, hasWindow: true } },
    { run: 'rollout delegate', choices: { isSuspended: true, revert: 'and deletion' } },
    { run: 'config apply, through Git', choices: noFlags },
    { run: 'config apply, through Git', choices: noFlags },
    { run: 'rollout restart', isRepeated: true, choices: { losesPower: true, isOverridden: true } },
  ),
  fixed(
    'config-apply-resumes-a-paused-image',
    { nodes: 2 },
    { run: 'upgrade', choices: { hasWindow: true, isWorkerExcluded: true } },
    'rollout pause',
    { run: 'config apply', choices: { ...noFlags, edit: 'comment' }, isRepeated: true },
  ),
  fixed('connect-accepts-a-rotated-token', { nodes: 1 }, 'token rotate', 'power cut'),
  fixed('interrupted-rekey-keeps-the-token', { nodes: 1 }, { run: 'rekey', cut }, 'first ISO boots'),
  fixed('interrupted-token-rotation', { nodes: 1 }, { run: 'token rotate', cut }, 'power cut'),
  fixed('lost-site-trusts-the-removed-key', { nodes: 1 }, removeFirstKey, 'rekey', {
    run: 'restore, on new machines',
    choices: { machines: 1, isOneMissing: false },
  }),
  fixed('old-backup-needs-the-stolen-key', { nodes: 1 }, 'backup', removeFirstKey, 'restore'),
  fixed(
    'replacement-server-runs-the-old-configuration',
    { nodes: 3 },
    { run: 'config apply', choices: { ...noFlags, edit: 'manifest' } },
    { run: 'rollout resume', choices: { window: 'later' } },
    'server is replaced',
  ),
  fixed('reset-after-token-rotation', { nodes: 2 }, 'token rotate', 'reset'),
  fixed(
    'restore-on-fewer-machines',
    { nodes: 2 },
    { run: 'restore, on new machines', choices: { machines: 1, isOneMissing: true } },
  ),
  fixed(
    'restores-delete-the-way-back',
    { nodes: 1 },
    'backup',
    'backup',
    'restore',
    'restore',
    'restore',
    'restore',
    'power cut',
  ),
  fixed(
    'voucher-of-a-second-key-splits-the-site',
    { nodes: 1, hasVoucher: true },
    'operator add',
    { run: 'voucher new', choices: { key: 'k1.key', isUsedTwice: false } },
    { run: 'recover', choices: { theyReturn: false } },
    'first ISO boots',
  ),
  fixed(
    'worker-stops-copying-backups',
    { nodes: 2 },
    'backup',
    'backup',
    'backup',
    'backup',
    { run: 'backup files are lost', choices: { reboots: true } },
    'backup',
  ),
  fixed('full-disk-deletes-the-history', { nodes: 1 }, 'backup', 'backup', 'power cut', {
    run: 'backup',
    full: 'every node',
  }),
  fixed('deleted-copy-still-counts', { nodes: 1 }, 'backup', {
    run: 'backup files are lost',
    choices: { reboots: false },
  }),
  fixed('no-copy-after-a-full-disk', { nodes: 2 }, { run: 'backup', full: 'workers' }),
  fixed(
    'remove-succeeds-without-a-quorum',
    { nodes: 2 },
    { run: 'recover', choices: { triesRemove: true, theyReturn: true } },
  ),
  fixed(
    'withdrawn-image-is-booted',
    { nodes: 1 },
    { run: 'tag moves', choices: { hasWindow: true, movesBack: true } },
  ),
  fixed(
    'heal-brings-a-removed-key-back',
    { nodes: 2 },
    { run: 'heal', choices: { revoked: 'key', side: 'dropped' } },
  ),
  fixed(
    'manual-after-a-loss',
    { nodes: 2, hasVoucher: true },
    ...following('Before anything happens', 'The token is lost', 'An operator key is lost'),
    'first ISO boots',
  ),
  fixed(
    'manual-after-a-theft',
    { nodes: 3 },
    ...following(
      'Before anything happens',
      'The token or a voucher is stolen',
      'A node or a kubeconfig is stolen',
      'An operator key is stolen',
    ),
  ),
  fixed(
    'folder-follows-interrupted-changes',
    { nodes: 1, hasVoucher: true, hasFolder: true },
    { run: 'token rotate', cut },
    { run: 'config apply', choices: { ...noFlags, edit: 'comment' } },
    { ...removeFirstKey, cut },
    { run: 'rekey', cut },
  ),
  fixed(
    'folder-follows-a-split-site',
    { nodes: 2, hasFolder: true },
    'token rotate',
    { run: 'heal', choices: { revoked: 'token', side: 'dropped' } },
    removeFirstKey,
  ),
  fixed(
    'volume-commands',
    { nodes: 3, hasShop: true },
    'volume backup',
    { run: 'volume move', cut: { of: 'writes', at: 2 } },
    'volume restore',
    'volume move, from a dead node',
    'volume discard',
    'volume restore, to a new claim',
    'leave, with a volume',
  ),
  fixed(
    'volume-deleted-claim-loses-its-last-writes',
    { nodes: 2, hasShop: true },
    ...[60_000, 0].map((waitsMs): Step => ({
      run: 'volume restore, of deleted claims',
      choices: { waitsMs },
    })),
  ),
  fixed('volume-only-copy-is-called-protected', {
    nodes: 1,
    hasShop: true,
    offsite: 'nowhere',
    losesDisk: 'any',
  }),
  fixed('volume-off-site-is-the-same-disk', {
    nodes: 1,
    hasShop: true,
    offsite: 'on each machine',
    losesDisk: 'any',
  }),
  fixed(
    'volume-copy-is-of-replaced-data',
    { nodes: 1, hasShop: true, offsite: 'nowhere', losesDisk: 'any' },
    'backup',
    'volume restore',
  ),
  fixed('volume-one-machine-has-a-share', { nodes: 1, hasShop: true, losesDisk: 'any' }),
  fixed('volume-server-of-two-is-lost', {
    nodes: 2,
    hasShop: true,
    offsite: 'nowhere',
    losesDisk: 'of the volumes',
  }),
  fixed('volume-power-cuts', { nodes: 2, hasShop: true }, 'power cut at every step of a move'),
  fixed(
    'volume-bad-input',
    { nodes: 2, hasShop: true },
    'moves are disturbed',
    'a repository is damaged',
    'a node that knows a password is banned',
  ),
  fixed('volume-reset-erases-the-only-copy', { nodes: 2, hasShop: true }, 'a reset meets a full disk'),
  fixed(
    'volume-wrong-clocks',
    { nodes: 1, hasShop: true },
    ...['was ahead', 'is behind'].map((clock): Step => ({
      run: 'volume restore, after a wrong clock',
      choices: { clock },
    })),
    'volume verify',
  ),
  fixed(
    'volume-move-meets-a-rollout',
    { nodes: 2, hasShop: true },
    { run: 'volume move, with another command', choices: { ...noFlags, phase: 'stop', other: 'upgrade' } },
  ),
  fixed('volume-survivor-has-old-data', { nodes: 2, hasShop: true }, 'the survivor has missed a move'),
  fixed('volume-absent-node-has-old-data', { nodes: 2, hasShop: true }, 'a node returns with old data'),
  fixed('volume-heal-keeps-this-side', { nodes: 2, hasShop: true }, 'both sides have a volume'),
  overlapping('volume-reset-erases-what-a-restore-replaced', ['volume restore', 'copy', 'reset']),
  overlapping('volume-order-is-lost', ['volume backup', 'frozen', 'volume verify'], {
    clock: 'was ahead',
    losesRepositories: true,
    ending: 'death',
  }),
  overlapping('volume-is-protected-by-other-data', ['volume move', 'stop', 'volume verify']),
  fixed('volume-schedule', { nodes: 1, hasShop: true }, 'an hour passes'),
  fixed(
    'volume-disasters',
    { nodes: 2, hasShop: true },
    'backup',
    'volume move',
    'restore',
    'volume move',
    { run: 'recover', choices: { theyReturn: true } },
    { run: 'restore, on new machines', choices: { machines: 1, isOneMissing: false } },
  ),
  fixed(
    'application-outlives-nodes-and-keys',
    { nodes: 3 },
    'app apply',
    'app apply',
    'server is replaced',
    removeFirstKey,
    'app apply, broken',
    'rekey',
    'app rollback',
    'app remove',
  ),
  fixed(
    'application-is-interrupted',
    { nodes: 2, hasFolder: true },
    'stick',
    { run: 'app apply', cut, isRepeated: true },
    { run: 'app apply', cut: { of: 'writes', at: 5 }, losesPower: true },
    { run: 'app apply', full: 'workers' },
    'token rotate',
    'stick',
    { run: 'app remove', cut, losesPower: true },
  ),
  fixed('application-is-restored', { nodes: 1 }, 'app apply', 'backup', 'app apply', 'restore', 'app apply', {
    run: 'restore, on new machines',
    choices: { machines: 1, isOneMissing: false },
  }),
  {
    name: '--case remove-on-a-node-that-has-just-joined',
    seed: 52_900_551,
    nodes: 1,
    hasVoucher: true,
    steps: [
      { run: 'server is replaced' },
      { run: 'rollout pause', cut: { of: 'requests', at: 1 }, losesPower: true },
      { run: 'remove', cut: { of: 'requests', at: 12 } },
    ],
    hasFolder: false,
  },
  {
    name: '--case backup-of-a-server-from-a-network-boot',
    seed: 52_901_122,
    nodes: 2,
    hasVoucher: false,
    steps: [
      { run: 'netboot open', cut: { of: 'writes', at: 1 } },
      { run: 'restore, on new machines', cut: { of: 'requests', at: 13 }, isRepeated: true },
      { run: 'netboot close' },
    ],
    hasFolder: false,
  },
  fixed('fleet-sees-failing-pods', { nodes: 1 }, 'app apply', 'pods fail after their release'),
]
