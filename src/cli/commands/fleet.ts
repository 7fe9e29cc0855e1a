import { type Command, type Flag, outputFlag } from '../command.ts'
import { pageFlags } from './dashboard.ts'

const fileFlag: Readonly<Record<string, Flag>> = {
  file: { type: 'string', value: 'FILE', default: 'muster-fleet.json', summary: 'the fleet file' },
}

const readingFlags: Readonly<Record<string, Flag>> = {
  ...fileFlag,
  's3-credentials': {
    type: 'string',
    value: 'FILE',
    summary: 'a file with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (default: those variables)',
  },
}

export const fleetCommands: readonly Command[] = [
  {
    path: ['fleet', 'add'],
    summary: 'Add sites to the fleet file, or update their keys and channels',
    description: `SITE is a site folder or a site's configuration file. The fleet file gets the site's public key and the address of its
off-site target, but no secret. Run this again when a site has a new token. See docs/guides/fleet.md.`,
    positionals: [{ name: 'SITE', rest: true }],
    flags: {
      channel: {
        type: 'string',
        value: 'TAG',
        multiple: true,
        summary: 'a channel that the site follows: a tag, or a whole oci: reference',
      },
      name: { type: 'string', value: 'NAME', summary: "its name in the fleet (default: the site's own)" },
      directory: {
        type: 'string',
        value: 'DIR',
        summary: "where this computer has the site's off-site directory",
      },
      ...fileFlag,
    },
    examples: ['muster fleet add berlin --channel canary', 'muster fleet add lisbon oslo --channel stable'],
    run: async (invocation) => (await import('../fleet/members.ts')).add(invocation),
  },
  {
    path: ['fleet', 'remove'],
    summary: 'Drop retired sites from the fleet file',
    positionals: [{ name: 'NAME', rest: true }],
    flags: fileFlag,
    examples: ['muster fleet remove oslo'],
    run: async (invocation) => (await import('../fleet/members.ts')).remove(invocation),
  },
  {
    path: ['fleet', 'status'],
    summary: 'Show every site, from the status at its off-site target',
    description: 'It connects to no site. The exit code is 3 if a site needs attention.',
    flags: { ...readingFlags, ...outputFlag },
    examples: ['muster fleet status', 'muster fleet status --s3-credentials reader.env -o json'],
    run: async (invocation) => (await import('../fleet/status.ts')).showStatus(invocation),
  },
  {
    path: ['fleet', 'dashboard'],
    summary: 'Watch the fleet, in the terminal or in a browser',
    flags: { ...pageFlags, ...readingFlags },
    examples: ['muster fleet dashboard --web'],
    run: async (invocation) => (await import('../dashboard/fleet.ts')).showFleet(invocation),
  },
  {
    path: ['fleet', 'promote'],
    summary: 'Move a release to the next channel once it has proven healthy',
    description: `Gives NEXT, a tag of the same repository, the image or application that the first channel has. Every site of the first
channel must have run it healthily for the stated time, or the exit code is 3. Uses the logins of Docker or Podman.`,
    positionals: [{ name: 'oci:REGISTRY/REPO:TAG' }, { name: 'NEXT' }],
    flags: {
      'healthy-for': {
        type: 'string',
        value: 'TIME',
        summary: 'how long each site must have been healthy with the release (required)',
      },
      'dry-run': { type: 'boolean', summary: 'check, but do not move the tag' },
      ...readingFlags,
      ...outputFlag,
    },
    examples: ['muster fleet promote oci:registry.example.com/os:canary stable --healthy-for 24h'],
    run: async (invocation) => (await import('../fleet/promote.ts')).promoteRelease(invocation),
  },
]
