// Proves that bash, zsh and fish complete what the table of commands has.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { commands } from '../../src/cli/commands.ts'
import { completionScript, placesOf } from '../../src/cli/completion.ts'

describe('completion', () => {
  it('knows what may follow at every place', () => {
    const places = new Map(placesOf(commands).map(({ words, candidates }) => [words, [...candidates.keys()]]))
    expect(places.get('')).toEqual(expect.arrayContaining(['status', 'lab', 'get', 'generate-token']))
    expect(places.get('get')).toEqual(expect.arrayContaining(['nodes', 'plan']))
    expect(places.get('lab up')).toEqual(expect.arrayContaining(['--nodes', '--network', '--help']))
  })

  const answers: readonly (readonly [line: string, expected: readonly string[]])[] = [
    ['muster st', ['start', 'status', 'stick']],
    [
      'muster get ',
      [
        'addresses',
        'conditions',
        'controllers',
        'machines',
        'nodes',
        'operations',
        'peers',
        'plan',
        'volumes',
      ],
    ],
    ['muster status --w', ['--watch']],
    [
      'muster lab up --network ',
      ['default-route', 'ipv6-only', 'link-local', 'no-route', 'nat', 'symmetric-nat', 'cloud', 'no-udp'],
    ],
    ['muster completion ', ['bash', 'fish', 'zsh']],
    ['muster config validate ', ['']],
    ['muster token inspect --f', ['--file']],
    ['muster lab exec h1 --n', ['--name']],
    ['muster --h', ['--host']],
    ['muster --host admin@h1 get no', ['nodes']],
    ['muster status --host admin@h1 --w', ['--watch']],
    ['muster wait a', ['active', 'applications']],
    ['muster lab wait ', ['active', 'chartered', 'ready']],
    ['muster node remove edge-', ['edge-3', 'edge-12']],
    ['muster node remove edge-3 ', ['']],
    ['muster start --without ', ['edge-12', 'edge-3', 'h1']],
    ['muster lab exec ', ['h1', 'h2']],
    ['muster lab kill h1 ', ['h1', 'h2']],
    ['muster --host admin@h1 node remove edge-', ['']],
  ]

  it('takes an address that bash has split for one', () => {
    const script = `${completionScript('bash', commands)}
COMP_WORDS=(muster --host admin @ 192.0.2.7 : 22 get no); COMP_CWORD=8; _muster; echo "\${COMPREPLY[@]}"`
    expect(execFileSync('bash', ['-c', script], { encoding: 'utf8' })).toBe('nodes\n')
  })

  // Prints tables as a cluster and a lab would.
  const directory = mkdtempSync(join(tmpdir(), 'muster-completion-'))
  const members = 'NAME    STATE\nedge-3  alive\nedge-12 alive\nh1*     alive'
  const program = `#!/bin/sh
case "$*" in node-names) echo '${members}' ;; 'lab status') printf 'HOST AGENT\\nh1   running\\nh2   off\\n' ;; esac`
  writeFileSync(join(directory, 'muster'), program, { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  afterAll(() => rmSync(directory, { recursive: true }))

  it.each(answers)('answers bash after `%s`', (line, expected) => {
    const words = line.split(' ')
    const script = `${completionScript('bash', commands)}
COMP_WORDS=(${words.map((word) => `'${word}'`).join(' ')}); COMP_CWORD=${words.length - 1}; _muster
printf '%s\\n' "\${COMPREPLY[@]}"`
    const answer = execFileSync('bash', ['-c', script], { encoding: 'utf8', env })
    expect(answer.trim().split('\n').toSorted()).toEqual(expected.toSorted())
  })

  it('answers zsh and fish as well', () => {
    for (const [line, expected] of answers.filter(([, [first]]) => first !== '')) {
      const words = line.split(' ')
      // As zsh calls functions of bash. It filters the candidates itself.
      const zsh = `compdef() { }
${completionScript('zsh', commands)}
emulate sh; setopt kshglob noglob braceexpand
COMP_WORDS=(${words.map((word) => `'${word}'`).join(' ')}); COMP_CWORD=${words.length - 1}; _muster
printf '%s\\n' "\${COMPREPLY[@]}"`
      // Too long for an argument.
      const fish = join(directory, 'ask.fish')
      writeFileSync(fish, `${completionScript('fish', commands)}\ncomplete -C '${line}'`)
      const said = [
        execFileSync('zsh', ['-f', '-c', zsh], { env }),
        execFileSync('fish', ['-N', fish], { env }),
      ]
      for (const text of said) {
        const candidates = String(text)
          .split('\n')
          .map((each) => each.split('\t')[0] ?? '')
          .filter((each) => each !== '' && each.startsWith(words.at(-1) ?? ''))
        expect(candidates.toSorted(), line).toEqual(expected.toSorted())
      }
    }
  })
})
