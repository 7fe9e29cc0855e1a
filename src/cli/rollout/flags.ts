import { type Flag, inGroup } from '../command.ts'

/** Flags of every command that starts a rollout or changes its strategy. */
export const strategyFlags: Readonly<
  Record<'max-unavailable' | 'window' | 'check' | 'without' | 'include', Flag>
> = inGroup('Rollout', {
  'max-unavailable': {
    type: 'string',
    value: 'N|N%',
    summary: 'how many workers may reboot at the same time (1 for a new rollout)',
  },
  window: {
    type: 'string',
    value: 'WINDOW',
    summary: "when nodes may reboot, such as 'Mon-Fri 22:00-04:00 Europe/Berlin', or `always`",
  },
  check: {
    type: 'string',
    mayBeEmpty: true,
    value: 'COMMAND',
    summary: 'a shell command that must succeed on a server before the next node reboots',
  },
  without: { type: 'string', value: 'NODE', multiple: true, summary: 'exclude this node from the rollout' },
  include: {
    type: 'string',
    value: 'NODE',
    multiple: true,
    summary: 'include a node that was excluded before',
  },
})

/** Flag of every command that waits for the end of a rollout. */
export const timeoutFlag: Readonly<Record<'timeout', Flag>> = {
  timeout: {
    group: 'Waiting',
    type: 'string',
    value: 'TIME',
    summary: 'stop waiting after this long, for example 2h (exit code 3); the rollout continues',
  },
}

/** Flags of every command that starts a rollout. */
export const startFlags: Readonly<Record<string, Flag>> = {
  ...strategyFlags,
  'no-wait': { group: 'Waiting', type: 'boolean', summary: 'return as soon as the rollout has started' },
  ...timeoutFlag,
}

/** Flags of the rollout of an image. */
export const imageFlags: Readonly<Record<string, Flag>> = {
  image: {
    type: 'string',
    value: 'SOURCE',
    inSite: (site) => site.isos(),
    multiple: true,
    summary: 'the image for all nodes of an architecture: an ISO, directory, tar archive or `oci:…`',
  },
  follow: {
    group: 'Automatic updates',
    type: 'boolean',
    summary: 'also roll out every newer image that is pushed to this tag',
  },
  'poll-interval': {
    group: 'Automatic updates',
    type: 'string',
    value: 'TIME',
    summary: 'how often one node checks the tag (5m for a new channel)',
  },
  ...startFlags,
  'dry-run': { type: 'boolean', summary: 'only check the image, and list the nodes that would get it' },
}
