import { apiVersion } from '../../api/resources.ts'
import type { SpecChange } from '../../client/spec-changes.ts'
import type { SpecOptions, SpecResult } from '../../client/types.ts'
import { type ExitCode, hasCode } from '../../errors/index.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { formatTable } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import { agentFlags, type Command, type Flag, type Invocation, outputFlag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { hasSubmitted, reportOutcome } from '../outcome.ts'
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
      return change(invocation, (options) => client.setSpec(invocation.words, options))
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
      return change(invocation, (options) => client.applySpec(text, { ...options, path }))
    },
  },
]

async function readSpecFile({
  words: [path = ''],
  terminal,
}: Invocation): Promise<{ readonly path: string; readonly text: string }> {
  return { path, text: textOfBytes(path, await readGivenBytes(path, terminal.stdin)) }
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

/** A change that is in force or pending also goes into the site folder. */
async function change(
  invocation: Invocation,
  call: (options: SpecOptions) => Promise<SpecResult>,
): Promise<ExitCode> {
  const { flags, site } = invocation
  const print = await changePrinterOf(invocation)
  let keys: readonly string[] = []
  const options = optionsOf(invocation, (event) => {
    if (event.type !== 'spec-changes') return
    keys = event.changes.map(({ key }) => key)
    print(event.changes)
  })
  const save = async (): Promise<void> => {
    if (site) await (await import('../site-updates.ts')).followSettings(invocation, site, keys)
  }
  const dryRun = flags.isSet('dry-run')
  const result = await call({ ...options, dryRun }).catch(async (error: unknown) => {
    if (hasCode(error, 'ERR_PENDING')) await save()
    else if (invocation.signal.aborted && hasSubmitted(invocation)) await save().catch(() => undefined)
    throw error
  })
  if (result.changes.length === 0 || dryRun) return 0
  const done = `applied in plan generation ${result.generation}`
  const code = reportOutcome(invocation, result, done, 'set the previous values through the same node')
  await save()
  return code
}
