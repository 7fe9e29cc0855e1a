import { clientOf } from '../agent-access.ts'
import { isForSite } from '../site-access.ts'
import { siteOf } from '../site-defaults.ts'
import { apiVersion } from '../../api/resources.ts'
import { protocolVersion, version } from '../../version.ts'
import { type Command, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const aboutCommands: readonly Command[] = [
  {
    path: ['version'],
    subject: 'machine',
    summary: 'Print the version',
    flags: outputFlag,
    examples: ['muster version', 'muster version -o json'],
    run: async (invocation) => {
      const resource = {
        apiVersion,
        kind: 'Version',
        version,
        protocolVersion,
        node: process.versions.node,
      } as const
      await printResource(invocation.terminal, formatOf(invocation), resource, () => `muster ${version}\n`)
    },
  },
  {
    path: ['completion'],
    summary: 'Print a completion script for a shell',
    positionals: [{ name: 'SHELL', choices: ['bash', 'zsh', 'fish'] }],
    examples: [
      'source <(muster completion bash)',
      'muster completion zsh > "${fpath[1]}/_muster"',
      'muster completion fish > ~/.config/fish/completions/muster.fish',
    ],
    run: async ({ words, terminal, commands }) => {
      const { completionScript } = await import('../completion.ts')
      const shell = words[0] === 'zsh' || words[0] === 'fish' ? words[0] : 'bash'
      terminal.stdout.write(completionScript(shell, commands))
    },
  },
  {
    path: ['node-names'],
    hidden: true,
    summary: 'List the names of the nodes for completion',
    description:
      'In a site folder, these are the names that the last command has seen, so the site is not asked.',
    examples: ['muster node-names'],
    run: async (invocation) => {
      const { terminal, signal } = invocation
      const host = terminal.environment['MUSTER_HOST']
      const asked = { ...invocation, ...(host && { host }) }
      const site = siteOf(terminal)
      const nodes =
        site && isForSite({ ...asked, site })
          ? site.nodes()
          : (await (await clientOf(asked)).nodes({ signal })).items
      // The shell expands what it is offered.
      const names = nodes.map(({ name }) => name).filter((name) => /^[\w.-]+$/.test(name))
      terminal.stdout.write(['NAME', ...names, ''].join('\n'))
    },
  },
]
