import { apiVersion } from '../../api/resources.ts'
import type { AgentConfig, ConfigReading, ConfigSource } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { readGivenBytes, savedText } from '../../system/saved-text.ts'
import { formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf, rootOf } from '../agent-access.ts'
import {
  agentFlags,
  type Command,
  forceFlag,
  type Invocation,
  outputFlag,
  type Positional,
} from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { formatOf, printResource } from '../render.ts'
import { startFlags } from '../rollout/flags.ts'
import { configFlags } from './agent.ts'

const files: Positional = {
  name: 'FILE',
  optional: true,
  rest: true,
  inSite: (site, typed) => (typed.isSet('root') ? undefined : site.path('config')),
}

export const configCommands: readonly Command[] = [
  {
    path: ['config', 'validate'],
    subject: 'machine',
    aliases: [['validate']],
    summary: 'Validate cloud-config files, and show the location of every error',
    description: `Errors include unknown keys (with a spelling suggestion), \`install:\` keys that the installer does not support, invalid
SSH keys, and users and files that a machine would not create. The exit code is then 4. \`-\` reads stdin.`,
    positionals: [files],
    flags: { root: configFlags.root },
    examples: ['muster config validate', 'muster config validate site.yaml rack.yaml'],
    run: validate,
  },
  {
    path: ['config', 'apply'],
    subject: 'agent',
    summary: 'Roll out a new configuration to every node, and wait until it is applied',
    description: `FILE replaces the file that contains the token on every node. The command shows the difference, and applies the
cluster settings in the file first. In a site folder, it stops if a colleague has changed the site. Nodes take it
one at a time, and reboot only if they must. One that is less healthy than before rolls back, and halts the rollout.
Control it with \`muster rollout status\`, \`pause\`, \`resume\` or \`abort\`. See docs/guides/changing.md.`,
    flags: {
      file: {
        inSite: (site) => site.path('config'),
        type: 'string',
        value: 'FILE',
        summary: 'the cloud-config that all nodes share (`-` for stdin)',
      },
      ...signingFlags,
      'dry-run': {
        type: 'boolean',
        summary: 'only show what would change, what each node would do, and what would pause',
      },
      export: {
        type: 'string',
        value: 'FILE',
        summary:
          'write the signed request as an encrypted Secret for Git, instead of sending it (`-` for stdout)',
      },
      ...forceFlag,
      ...startFlags,
      ...outputFlag,
      ...agentFlags,
    },
    examples: ['muster config apply --dry-run', 'muster config apply'],
    run: async (invocation) => {
      const { applyConfig } = await import('../rollout/apply-config.ts')
      return applyConfig(invocation)
    },
  },
  {
    path: ['config', 'import'],
    subject: 'agent',
    summary: "Take the nodes' own configuration files into site.yaml, as rules",
    description: `Run it in a site folder. Each file becomes a rule under \`machines:\` that matches its machine, if that leaves the node's
settings as they are. The exit code is 1 if a node is left out. Nothing changes on the site until
\`muster config apply\`, which also empties those files. See docs/guides/unlike-machines.md.`,
    flags: agentFlags,
    examples: ['muster config import'],
    run: async (invocation) => (await import('../import-config.ts')).importConfig(invocation),
  },
  {
    path: ['config', 'site'],
    subject: 'agent',
    summary: 'Print the configuration file that all nodes share',
    description:
      'It has the current cluster settings, the token and other secrets. Edit it, then roll it out with `muster config apply`.',
    flags: agentFlags,
    examples: ['muster config site > site.yaml'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      const { site, terminal } = invocation
      const text = await client.siteConfig(optionsOf(invocation))
      const own = site === undefined ? text : await (await import('../site-updates.ts')).forFolder(site, text)
      const { withSettingsOf } = await import('../../client/rollout/config-settings.ts')
      const { source, spec } = await client.spec(optionsOf(invocation))
      terminal.stdout.write(source === 'plan' ? withSettingsOf(spec, own) : own)
    },
  },
  {
    path: ['config', 'schema'],
    aliases: [['print-schema']],
    summary: 'Print the JSON Schema of a cloud-config file',
    examples: ['muster config schema > muster.schema.json'],
    run: async ({ terminal }) => {
      const { configSchema } = await import('../../config/index.ts')
      terminal.stdout.write(`${JSON.stringify(configSchema(), undefined, 2)}\n`)
    },
  },
  {
    path: ['config', 'show'],
    subject: 'machine',
    summary: 'Show the effective configuration, merged from the files, the token and the defaults',
    description: `Tokens, passwords, variables and the contents of files are shown as \`(hidden)\`. Keys have the agent's internal
names; \`--origin\` and \`muster config schema\` show the names to use in files.`,
    positionals: [files],
    flags: {
      root: configFlags.root,
      origin: { type: 'boolean', summary: 'show which file and line set each key' },
      ...outputFlag,
    },
    examples: ['muster config show', 'muster config show --origin site.yaml'],
    run: show,
  },
]

async function validate(invocation: Invocation): Promise<ExitCode> {
  const { terminal } = invocation
  const { formatDiagnostic } = await import('../../config/index.ts')
  const { validateConfig } = await import('../../client/validate-config.ts')
  const { tokenFileRule } = await import('../../agent/token-config.ts')
  const sources = await sourcesOf(invocation)
  const count = sources.length
  const reading = validateConfig(sources, 'either', [tokenFileRule(rootOf(invocation))])
  const colour = terminal.stdout.isTTY === true && (terminal.environment['NO_COLOR'] ?? '') === ''
  for (const diagnostic of reading.diagnostics) {
    terminal.stdout.write(`${formatDiagnostic(diagnostic, { colour })}\n`)
  }
  refuseErrors(reading)
  terminal.stderr.write(`${count === 1 ? '1 file is' : `${count} files are`} valid\n`)
  return 0
}

async function show(invocation: Invocation): Promise<void> {
  const { terminal, flags } = invocation
  const { formatDiagnostic, readConfig, withoutSecrets } = await import('../../config/index.ts')
  const reading = readConfig(await sourcesOf(invocation), 'machine')
  for (const diagnostic of reading.diagnostics) {
    terminal.stderr.write(`${formatDiagnostic(diagnostic, { colour: false })}\n`)
  }
  refuseErrors(reading)
  if (flags.isSet('origin')) {
    const overruled = reading.config && (await overruledByToken(reading.config, rootOf(invocation)))
    const isOverruled = (key: string): boolean =>
      overruled !== undefined && `${key}.`.startsWith(`${overruled}.`)
    const token = reading.origins.get(reading.config?.saidBy.token ?? 'muster.token_file')
    const items = [...reading.origins]
      .map(([key, at]) => ({ key, ...(isOverruled(key) ? (token ?? at) : at) }))
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
    const list = { apiVersion, kind: 'OriginList', items } as const
    await printResource(terminal, formatOf(invocation), list, (view) =>
      formatTable(
        [
          { title: 'KEY', of: (item) => item.key },
          { title: 'SET IN', of: ({ file, line, column }) => `${file}:${line}:${column}` },
        ],
        items,
        view,
      ),
    )
    return
  }
  const effective = reading.config && (await withToken(reading.config, rootOf(invocation)))
  // `--origin` shows which keys were set.
  const config = withoutSecrets({ ...effective, saidBy: undefined })
  const resource = { apiVersion, kind: 'Config', config } as const
  const { stringify } = await import('yaml')
  await printResource(terminal, formatOf(invocation), resource, () => stringify(config, { lineWidth: 0 }))
}

/** The configuration that the agent uses: with the settings of the token, unless the token cannot be read here. */
async function withToken(config: AgentConfig, root: string): Promise<AgentConfig> {
  const { bootstrapOf, loadToken, specOf } = await import('../../agent/token-config.ts')
  try {
    const token = loadToken(config, root)
    return { ...config, spec: specOf(config, token), bootstrap: bootstrapOf(config, token) }
  } catch {
    return config
  }
}

/** The key of the files that is ignored, because the token decides how the cluster is bootstrapped. */
async function overruledByToken(config: AgentConfig, root: string): Promise<string | undefined> {
  const { loadToken } = await import('../../agent/token-config.ts')
  return orElse(() => loadToken(config, root).bootstrap && config.saidBy.bootstrap, undefined)
}

async function sourcesOf(invocation: Invocation): Promise<readonly ConfigSource[]> {
  const { readConfigFiles } = await import('../../agent/config-files.ts')
  const root = rootOf(invocation)
  const stdin = invocation.words.includes('-')
    ? await readGivenBytes('-', invocation.terminal.stdin)
    : undefined
  const sources =
    invocation.words.length === 0
      ? readConfigFiles([], root)
      : invocation.words.flatMap((path) =>
          path === '-' && stdin !== undefined
            ? [{ path: 'stdin', ...savedText(stdin) }]
            : readConfigFiles([path], root),
        )
  if (sources.length === 0)
    throw new MusterError('ERR_USAGE', {
      detail: `${root}/etc/muster contains no configuration: name a file, for example site.yaml`,
    })
  return sources
}

function refuseErrors({ diagnostics }: ConfigReading): void {
  const count = diagnostics.filter(({ severity }) => severity === 'error').length
  if (count > 0) throw new MusterError('ERR_CONFIG_INVALID', { count })
}
