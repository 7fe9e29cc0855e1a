// Proves that each word of a remote command arrives as it was typed, whichever login shell sshd hands the command to.
import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { shellCommand } from '../../src/client/ssh/scripts.ts'
import { shellWord } from '../../src/client/ssh/shell-word.ts'

const words = [
  "it's",
  'a b',
  '$(echo x)',
  '`echo x`',
  '*',
  '~',
  'a;b',
  '"',
  '',
  '%s',
  '%self',
  '=ls',
  '{a,b}',
  '!!',
  'a!b',
]
words.push(String.raw`a\\b`, String.raw`\n\c\0101`, 'ends\\', String.raw`\';echo RAN;#`)

describe.each(['sh', 'bash', 'zsh', 'fish', 'tcsh'])('%s (skipped where it is not installed)', (shell) => {
  const isMissing = spawnSync(shell, ['-c', 'true']).status !== 0
  const printed = (command: string): readonly string[] =>
    spawnSync(shell, ['-c', command], { encoding: 'utf8' }).stdout.split('|').slice(0, -1)

  it.skipIf(isMissing)('passes a script and its words on', () => {
    const all = [...words, 'é→', 'a\nb\n', '\t']
    expect(printed(shellCommand('true\nprintf "%s|" "$@"', all))).toEqual(all)
  })

  it.skipIf(isMissing)('reads a quoted word', () => {
    expect(printed(`env printf '%s|' ${words.map(shellWord).join(' ')}`)).toEqual(words)
  })
})
