import { apiVersion } from '../../api/resources.ts'
import type { SpecChange } from '../../client/spec-changes.ts'
import type { SpecOptions, SpecResult } from '../../client/types.ts'
import type { ExitCode } from '../../errors/index.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { reportOutcome } from '../outcome.ts'
import { formatOf, formatterOf, printResource } from '../render.ts'

const changeFlags: Readonly<Record<string, Flag>> = {
  ...signingFlags,
  'dry-run': { type: 'boolean', summary: 'only show what would change' },
  ...outputFlag,
  ...agentFlags,
}

export const specCommands: readonly Command[] = [
  {
    path: ['spec', 'show'],
    subject: 'agent',
    summary: 'Show the spec: the cluster-wide settings',
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster spec show', 'muster spec show > spec.yaml'],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      const current = await client.spec(optionsOf(invocation))
      const { stringify } = await import('yaml')
      // `spec apply` reads the number of the request from this line.
      const origin =
        current.source === 'plan'
          ? `# after request ${current.operatorSerial}, in generation ${current.generation}\n`
          : "# not agreed yet: from this node's configuration\n"
      await printResource(invocation.terminal, formatOf(invocation), current, () =>
        origin.concat(stringify(current.spec, { lineWidth: 0 })),
      )
    },
  },
  {
    path: ['spec', 'diff'],
    subject: 'agent',
    summary: 'Show what a spec file would change',
    description: '`-` reads stdin.',
    positionals: [{ name: 'FILE' }],
    flags: { ...outputFlag, ...agentFlags },
    examples: ['muster spec diff spec.yaml'],
    run: async (invocation) => {
      const { path, text } = await readSpecFile(invocation)
      const client = await clientOf(invocation)
      const print = await changePrinterOf(invocation)
      print(await client.diffSpec(text, { ...optionsOf(invocation), path }))
    },
  },
  {
    path: ['spec', 'set'],
    subject: 'agent',
    summary: 'Change individual cluster-wide settings',
    description: 'In a site folder, the command also writes them to site.yaml.',
    positionals: [{ name: 'KEY=VALUE', rest: true }],
    flags: changeFlags,
    examples: ['muster spec set controlPlane=5', "muster spec set 'k3s.disable=[traefik]' --dry-run"],
    run: async (invocation) => {
      const client = await clientOf(invocation)
      return report(invocation, await client.setSpec(invocation.words, await specOptionsOf(invocation)))
    },
  },
  {
    path: ['spec', 'apply'],
    subject: 'agent',
    summary: 'Replace the cluster-wide settings with those of a file',
    description: `The operator key signs the change, and the voters apply it in a new plan. Settings that were fixed at bootstrap, such
as addresses and the pod and service networks, cannot change. A file from \`spec show\` is refused if the settings have
changed since it was written.`,
    positionals: [{ name: 'FILE' }],
    flags: changeFlags,
    examples: ['muster spec apply spec.yaml', 'muster spec apply spec.yaml --dry-run'],
    run: async (invocation) => {
      const { path, text } = await readSpecFile(invocation)
      const client = await clientOf(invocation)
      return report(invocation, await client.applySpec(text, { ...(await specOptionsOf(invocation)), path }))
    },
  },
]

async function readSpecFile({
  words: [path = ''],
  terminal,
}: Invocation): Promise<{ readonly path: string; readonly text: string }> {
  return { path, text: textOfBytes(path, await readGivenBytes(path, terminal.stdin)) }
}

async function specOptionsOf(invocation: Invocation): Promise<SpecOptions> {
  const print = await changePrinterOf(invocation)
  const options = optionsOf(invocation, (event) => {
    if (event.type === 'spec-changes') print(event.changes)
  })
  return { ...options, dryRun: invocation.flags.isSet('dry-run') }
}

async function changePrinterOf(invocation: Invocation): Promise<(changes: readonly SpecChange[]) => void> {
  const { stdout, stderr } = invocation.terminal
  const format = await formatterOf(invocation.terminal, formatOf(invocation))
  const columns = [
    { title: 'KEY', of: ({ key }: SpecChange) => key },
    { title: 'CURRENT', of: ({ from }: SpecChange) => JSON.stringify(from) ?? '' },
    { title: 'NEW', of: ({ to }: SpecChange) => JSON.stringify(to) ?? '' },
  ]
  return (items) => {
    const list = { apiVersion, kind: 'SpecChangeList', items } as const
    stdout.write(format(list, (view) => (items.length === 0 ? '' : formatTable(columns, items, view))))
    if (items.length === 0) stderr.write('no differences\n')
  }
}

async function report(invocation: Invocation, result: SpecResult): Promise<ExitCode> {
  const { flags, site } = invocation
  if (result.changes.length === 0 || flags.isSet('dry-run')) return 0
  const done = `applied in plan generation ${result.generation}`
  const code = reportOutcome(invocation, result, done, 'set the previous values through the same node')
  const keys = result.changes.map(({ key }) => key)
  if (site) await (await import('../site-updates.ts')).followSettings(invocation, site, keys)
  return code
}
