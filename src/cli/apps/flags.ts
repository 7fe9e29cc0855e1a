import { type Flag, inGroup } from '../command.ts'

type Flags = Readonly<Record<string, Flag>>

/** What a site adds to a release. */
export const settingFlags: Flags = {
  values: {
    type: 'string',
    value: 'PART=FILE',
    multiple: true,
    summary: "this site's values for a part (default: apps/NAME/PART.yaml)",
  },
  'release-key': {
    type: 'string',
    value: 'FILE',
    summary: 'public key that must have signed the release (default: apps/NAME/release.pub)',
  },
}

export const delegationFlags: Flags = inGroup('Automatic updates', {
  delegate: { type: 'boolean', summary: "let the release's key raise the version from a stick" },
  follow: { type: 'boolean', summary: "the same, and follow the release's tag in its registry" },
  window: {
    type: 'string',
    value: 'WINDOW',
    summary: 'with --follow: when to apply, or `always` (default: that of rollouts)',
  },
  'poll-interval': {
    type: 'string',
    value: 'TIME',
    summary: 'with --follow: how often to poll (default: 5m)',
  },
})

export const backupFlag: Flags = {
  'no-backup': { type: 'boolean', summary: 'do not back up etcd and the volumes first' },
}

/** Of the commands that put applications on media. */
export const mediaFlags: Flags = {
  app: {
    type: 'string',
    value: 'RELEASE',
    multiple: true,
    summary: 'add an application: a file of `muster app build`, or `oci:…`',
  },
  ...inGroup('Applications', settingFlags),
  ...delegationFlags,
}
