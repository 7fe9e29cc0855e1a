import { agentFlags, type Command, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { startFlags } from '../rollout/flags.ts'
import { folderOf } from '../site-defaults.ts'
import { recipeFlags } from './iso.ts'

/** Commands about the site folder itself (docs/guides/site-folder.md). */
export const siteCommands: readonly Command[] = [
  {
    path: ['site', 'accept'],
    opensSite: true,
    summary: 'Show what Git has changed in the site folder, and accept it',
    description: `Run it first in a clone, with your operator key, whose path the folder then remembers. Later, every command asks at a
terminal, and a script needs this one.`,
    flags: signingFlags,
    everyday: ['operator-key'],
    examples: ['muster site accept', 'muster site accept --operator-key ~/shop.key'],
    run: async (invocation) => (await import('../site-sharing.ts')).accept(invocation, folderOf(invocation)),
  },
  {
    path: ['site', 'convert'],
    opensSite: true,
    summary: 'Let Git hold the configuration and the secrets of a folder of muster 0.4.0',
    description: `Adds \`site.shared.yaml\` and \`secrets.age\`, and replaces \`README.md\` and muster's part of \`.gitignore\`. The cluster
does not change. No other command works in such a folder. Like \`muster site accept\`, it shows what Git has changed.`,
    flags: signingFlags,
    examples: ['muster site convert'],
    run: async (invocation) => (await import('../site-sharing.ts')).convert(invocation, folderOf(invocation)),
  },
  {
    path: ['site', 'upgrade'],
    subject: 'agent',
    summary: "Make the site's next OS image, and roll it out",
    description: `It is \`muster iso\` and \`muster rollout start\` in one, with a version above the one that the site runs. So it also
goes back to an older base. After an interruption, \`muster rollout start\` continues. See docs/guides/upgrading.md.`,
    flags: { ...recipeFlags, ...signingFlags, ...startFlags, ...outputFlag, ...agentFlags },
    everyday: ['k3s', 'fresh'],
    examples: [
      'muster site upgrade --base muster-0.6.1-amd64.base',
      'muster site upgrade --base none --fresh --k3s v1.36.8',
    ],
    run: async (invocation) =>
      (await import('../rollout/next-image.ts')).rollOutNextImage(invocation, folderOf(invocation)),
  },
  {
    path: ['site', 'forget-cluster'],
    opensSite: true,
    usesSite: true,
    summary: 'Let the site start again, after all its machines are lost',
    description: `The next ISO, or \`muster start\`, can bootstrap a cluster, and the folder
stays with the next one that it reaches. No machine changes.`,
    examples: ['muster site forget-cluster'],
    run: async (invocation) => {
      await (await import('../../client/folder/cluster.ts')).forgetCluster(folderOf(invocation))
      invocation.terminal.stderr.write(
        'The next `muster iso` or `muster start` can bootstrap a cluster. If the old one still runs, that makes a second one.\n',
      )
    },
  },
  {
    path: ['key', 'replace'],
    summary: "Replace the site folder's key for images, for releases, or for the secrets of applications",
    description: `The previous key moves to \`secrets/old/\`. The site learns the new one with the next \`muster site upgrade\` or
\`muster app apply\`. See docs/guides/keys.md, also for the other keys.`,
    positionals: [{ name: 'KIND', rest: true, suggestions: ['image', 'release', 'apps'] }],
    flags: signingFlags,
    examples: ['muster key replace image', 'muster key replace image release apps'],
    run: async (invocation) =>
      (await import('../site-sharing.ts')).replaceKeys(invocation, folderOf(invocation)),
  },
]
