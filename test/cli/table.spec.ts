// Proves that the table of commands is consistent, that usage errors end with a suggestion and exit code 2, and that
// help follows from the table.
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { durationMs, findCommand, flagsOf, parseCommand, wholeNumber } from '../../src/cli/arguments.ts'
import type { Command } from '../../src/cli/command.ts'
import { commands, sections } from '../../src/cli/commands.ts'
import { commandHelp, fittedHelp, overview } from '../../src/cli/help.ts'
import { folded, formatTable } from '../../src/terminal/table.ts'
import { muster } from './fake-agent.ts'

const names = commands.map((command) => command.path.join(' '))

describe('the table', () => {
  it('has every verb that the documentation promises, once', () => {
    const verbs = [
      ...[
        'token new',
        'token inspect',
        'config validate',
        'config schema',
        'config show',
        'agent',
        'status',
        'why',
      ],
      ...['get nodes', 'get plan', 'get peers', 'get conditions', 'get addresses', 'plan explain', 'wait'],
      ...[
        'kubeconfig',
        'spec show',
        'spec set',
        'spec diff',
        'spec apply',
        'version',
        'completion',
        'role list',
      ],
      ...[
        'up',
        'status',
        'exec',
        'kill',
        'restart',
        'wipe',
        'pause',
        'resume',
        'stop',
        'start',
        'partition',
      ].map((verb) => `lab ${verb}`),
      ...['node leave', 'node remove', 'identity keep', 'start'],
      ...['lab heal', 'lab add', 'lab logs', 'lab down'],
    ]
    expect(names).toEqual(expect.arrayContaining(verbs))
    expect(new Set(names).size).toBe(names.length)
  })

  it.each(['generate-token', 'get-kubeconfig', 'validate', 'print-schema'])(
    'knows the verb %s of Kairos',
    (verb) => {
      expect(findCommand(commands, [verb])?.command.aliases).toContainEqual([verb])
    },
  )

  it.each(commands.map((command) => [command.path.join(' '), command] as const))(
    'shows %s well',
    (name, command) => {
      expect(command.summary).toMatch(/^[A-Z].*[^.]$/)
      expect(command.examples.length).toBeGreaterThan(0)
      // Examples are what the parser takes, or pipelines around it.
      for (const example of command.examples) expect(example).toContain('muster ')
      const help = commandHelp(command)
      for (const flag of Object.keys(flagsOf(command))) expect(help).toContain(`--${flag}`)
      expect(Math.max(...help.split('\n').map((line) => line.length))).toBeLessThanOrEqual(120)
      if (!command.isUnlisted)
        expect(overview(sections, command.path.slice(0, 1)).includes(`  ${name}`)).toBe(!command.hidden)
    },
  )
})

it('every command that talks to an agent says where it runs with --host', () => {
  const without = commands.filter(
    ({ flags, subject }) => flags?.['socket'] !== undefined && subject === undefined,
  )
  expect(without.map(({ path }) => path.join(' '))).toEqual([])
})

describe('calling it wrongly', () => {
  it.each([
    [['lab', 'up', 'down'], 'did you mean `muster lab down`?'],
    [['status', '--json'], 'did you mean `-o json`?'],
  ])('%j names what is meant', (words, hint) => {
    const { command, rest } = findCommand(commands, words)!
    expect(() => parseCommand(command, rest, commands)).toThrow(hint)
  })

  it.each([
    [['statsu'], "'statsu' is not a command; did you mean 'status'?"],
    [['nodes'], "'nodes' is not a command: `muster get nodes` lists the nodes"],
    [['get', 'peres'], "'get peres' is not a command; did you mean 'get peers'?"],
    [['lab', 'upp'], "'lab upp' is not a command; did you mean 'lab up'?"],
    [
      ['get', 'services'],
      "'get services' is not a command. `muster get` takes: nodes, volumes, plan, peers, conditions, controllers, operations, addresses",
    ],
    [['status', '--wathc'], "--wathc is not a flag of `muster status`; did you mean '--watch'?"],
    [['status', '-o', 'jsn'], "-o must be one of table, wide, json, yaml, not 'jsn'; did you mean 'json'?"],
    [['status', '-o'], '-o needs a value (FORMAT)'],
    [['status', '--watch=yes'], '--watch takes no value'],
    [['status', 'now'], "`muster status` does not take 'now'"],
    [['status', '-o', 'json', '-o', 'yaml'], '-o is given twice'],
    [['wait'], '`muster wait` needs GOAL'],
    [['wait', 'sunrise'], "'sunrise' is not a goal"],
    [['wait', 'active', '--timeout', 'soon'], "--timeout must be a time such as 180, 30s or 3m, not 'soon'"],
    [['lab', 'up', '--nodes', '0'], "--nodes must be a whole number from 1 to 200, not '0'"],
    [['lab', 'up', '--k3s', '/nowhere/k3s'], '--k3s: /nowhere/k3s is not an executable file'],
    [['lab', 'up', '--nodes', '3', '--expect', '5'], '--expect 5: 3 hosts would wait forever'],
    [['--watch', 'status'], '--watch must come after a command'],
    [['-o', 'json', 'status'], '-o must come after a command'],
    [['get', '-o', 'json', 'nodes'], '-o must come after a command'],
    [['rollout', '--operator-key', 'operator.key'], '--operator-key must come after a command'],
    [['status', '--host'], '--host needs a value (ADDRESS)'],
    [['--host', 'h1', 'status', '--host=h2'], '--host is given twice'],
    [['--host', '-oProxyCommand=id', 'status'], '--host must be an address such as admin@192.0.2.7'],
    [['--host', 'h1', 'token', 'new'], '`muster token new` is about this computer or its files: leave out'],
    [['--host', 'h1', 'validate', 'a.yaml'], '`muster config validate a.yaml` is about this computer'],
    [
      ['--host', 'h1', 'upgrade', '--verify-key', 'a.pem'],
      '`muster upgrade` runs on h1, and --verify-key names a file of',
    ],
    [['spec', 'show'], undefined],
  ])('%j', async (words, message) => {
    const { code, stdout, stderr } = await muster(words, { MUSTER_SOCKET: '/nowhere/agent.sock' })
    expect(stdout).toBe('')
    if (message === undefined) expect(code).toBe(3)
    else {
      expect(stderr).toContain(`muster: ${message}`)
      expect(code).toBe(2)
    }
  })
})

describe('asking for help', () => {
  it('is data on stdout, from anywhere', async () => {
    for (const words of [
      ['--help'],
      ['help'],
      ['get', '--help'],
      ['help', 'get', 'plan'],
      ['lab', 'up', '-h'],
    ]) {
      const { code, stdout, stderr } = await muster(words)
      expect([code, stderr]).toEqual([0, ''])
      expect(stdout).toContain('Usage: muster ')
    }
  })

  it('is talk on stderr when nothing was asked for', async () => {
    for (const words of [[], ['get'], ['lab'], ['vm']])
      expect(await muster(words)).toMatchObject({
        code: 2,
        stdout: '',
        stderr: expect.stringContaining(`Usage: ${['muster', ...words].join(' ')} COMMAND`),
      })
  })
})

describe('parseCommand', () => {
  const command: Command = {
    path: ['try'],
    summary: 'Try',
    positionals: [{ name: 'HOST' }, { name: 'COMMAND', rest: true }],
    flags: {
      all: { type: 'boolean', short: 'a', summary: 'all' },
      peer: { type: 'string', multiple: true, summary: 'p' },
    },
    examples: [],
    run: async () => {},
  }

  it('leaves what stands behind -- alone', () => {
    const { words, flags } = parseCommand(command, ['-a', 'h1', '--', 'ip', '-br', '--all'])
    expect(words).toEqual(['h1', 'ip', '-br', '--all'])
    expect(flags.isSet('all')).toBe(true)
  })

  it('collects flags that may be repeated', () => {
    const { flags } = parseCommand(command, ['h1', 'x', '--peer', 'a', '--peer=b'])
    expect(flags.texts('peer')).toEqual(['a', 'b'])
  })

  it('reads numbers and times within bounds', () => {
    expect(wholeNumber('n', '7', 1, 7)).toBe(7)
    for (const text of ['8', '-1', '1.5', '', '1e3'])
      expect(() => wholeNumber('n', text, 1, 7)).toThrow(/--n/)
    expect(['500ms', '30', '30s', '3m', '1h'].map((text) => durationMs('t', text))).toEqual([
      500, 30_000, 30_000, 180_000, 3_600_000,
    ])
  })
})

describe('the program', () => {
  const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))

  it('exits with the code of the table and keeps stdout for data', () => {
    const version = spawnSync(process.execPath, [main, '--version'], { encoding: 'utf8' })
    expect([version.status, version.stdout]).toEqual([0, expect.stringMatching(/^muster \d+\.\d+\.\d+\n$/)])
    const wrong = spawnSync(process.execPath, [main, 'statsu'], { encoding: 'utf8' })
    expect([wrong.status, wrong.stdout]).toEqual([2, ''])
  })

  it('loads no network and no schema for `version` and `--help`', () => {
    const script = `
      import { registerHooks } from 'node:module'
      registerHooks({ load: (url, context, next) => { console.error(url); return next(url, context) } })
      process.argv = ['node', 'muster', 'version']
      await import(${JSON.stringify(main)})`
    const ran = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' })
    expect(ran.stderr).toContain('src/cli/commands/spec.ts')
    expect(ran.stderr).not.toMatch(/node_modules\/(libp2p|@libp2p|zod|yaml|pino|koffi)\//)
    expect(ran.stderr).not.toMatch(/src\/(adapters|components)/)
  })
})

it('proposes no installation to somebody who wants to be rid of muster', async () => {
  const { stderr } = await muster(['uninstall'])
  expect(stderr).toContain('`muster node leave`')
  expect(stderr).not.toContain("'install'")
})

it('fits all help to a terminal, and loses no word of it', () => {
  for (const help of [overview(sections), ...commands.map(commandHelp)]) {
    const fitted = fittedHelp(help, 80)
    const words = (text: string): readonly string[] => text.split(/\s+/)
    expect(words(fitted)).toEqual(words(help))
    // Only a word or an example that is longer itself stands out.
    const long = fitted.split('\n').filter((line) => line.length > 80)
    expect(long.filter((line) => !/^ *\S+( \S+)?$/.test(line))).toEqual([])
  }
  expect(fittedHelp(overview(sections), undefined)).toBe(overview(sections))
})

it('breaks long lines for a terminal at spaces, and for nobody else', () => {
  const line = 'Waiting: for h1 and h2'
  expect(folded(line, undefined, 2)).toBe(line)
  const long = `${line}, ${line}, ${line}`
  for (const each of folded(long, 40, 2).split('\n')) expect(each.length).toBeLessThanOrEqual(40)
  expect(folded(long, 40, 2).replaceAll('\n ', '')).toBe(long)
})

describe('a table', () => {
  const columns = [
    { title: 'NAME', of: ({ name }: Row) => name, sorts: true },
    { title: 'STATE', of: ({ state }: Row) => state },
    { title: 'WHY', of: ({ why }: Row) => why },
  ]
  const why =
    'Nothing is heard of it, and nobody knows whether it is switched off or cut off from the others.'
  const rows: readonly Row[] = [
    { name: 'h10', state: 'alive', why: '' },
    { name: 'h2', state: 'dead', why },
  ]

  it('is in the order that people expect, and whole for files and with `-o wide`', () => {
    const whole = `NAME   STATE   WHY\nh2     dead    ${why}\nh10    alive   -\n`
    expect(formatTable(columns, rows)).toBe(whole)
    expect(formatTable(columns, rows, { wide: true, width: 80 })).toBe(whole)
  })

  it('folds the text at the end of a row beside it or, without room, below it', () => {
    expect(formatTable(columns, rows, { width: 80 })).toBe(`NAME  STATE  WHY
h2    dead   Nothing is heard of it, and nobody knows whether it is switched off
             or cut off from the others.
h10   alive  -
`)
    const long = rows.map((row) => ({ ...row, state: `${row.state}, and has been for quite some time` }))
    expect(formatTable(columns, long, { width: 72 })).toBe(`NAME  STATE
h2    dead, and has been for quite some time
    Nothing is heard of it, and nobody knows whether it is switched off
    or cut off from the others.
h10   alive, and has been for quite some time
`)
  })

  it.each([40, 60, 80])('has no line of more than %i columns, and loses nothing', (width) => {
    const wild = [...rows, { name: 'x'.repeat(90), state: 'of a word or two '.repeat(4).trim(), why }]
    const text = formatTable(columns, wild, { width })
    for (const line of text.split('\n')) expect(line.length).toBeLessThanOrEqual(width)
    expect(text.match(/x/g)).toHaveLength(90)
    expect(text.match(/word/g)).toHaveLength(4)
  })
})

interface Row {
  readonly name: string
  readonly state: string
  readonly why: string
}
