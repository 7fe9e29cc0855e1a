// Proves that mistakes in YAML are told in the words of who made them, where they were made, and that no hint is refused.
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'

const told = (text: string): readonly string[] =>
  readConfig([{ path: 'a.yaml', text }], 'machine').diagnostics.map(
    ({ line, column, message }) => `${line}:${column} ${message}`,
  )

const token = 'muster1-abcdefghijklmnopqrstuvwxyz'

it.each([
  [
    'one blank too many',
    `muster:\n  token: x\n   bootstrap: {expect: 3}\n`,
    '3:4 `bootstrap` is indented one space too far: `token` above it starts in column 3',
  ],
  [
    'one blank too many at the top',
    'hostname: a\n muster:\n  zone: x\n',
    '2:2 `muster` is indented one space too far: `hostname` above it starts in column 1',
  ],
  [
    'one blank too many in an item',
    'users:\n  - name: a\n     passwd: b\n',
    '3:6 `passwd` is indented one space too far: `name` above it starts in column 5',
  ],
  [
    'one blank too many before an item',
    'users:\n  - name: a\n   - name: b\n',
    '3:4 `name` is indented one space too far: the item above it starts in column 3',
  ],
  [
    'one blank too few',
    'muster:\n   token: x\n  zone: x\n',
    '3:3 `zone` is indented one space too little: `token` above it starts in column 4',
  ],
  [
    'a key between two levels',
    'muster:\n  bootstrap:\n    expect: 3\n   zone: a\n',
    '4:4 `zone` starts in column 4, but `bootstrap` above it starts in column 3 and `expect` in column 5',
  ],
  [
    'a token that goes on at the beginning of a line',
    `muster:\n  token: ${token}\n${token.slice(8)}\n  zone: a\n`,
    '3:1 `token` on line 2 was wrapped and continues on this line',
  ],
  [
    'the same at the end of the file, in three lines and in quotes',
    `muster:\n  token: "${token}\n${token.slice(8)}\n${token.slice(8)}"\n`,
    '3:1 `token` on line 2 was wrapped and continues on this line',
  ],
  [
    'a key for SSH that goes on at the beginning of a line',
    'ssh_authorized_keys:\n  - ssh-rsa AAAA\nBBBB\nCCCC me\n',
    '3:1 the value on line 2 was wrapped and continues on this line',
  ],
  ['a tab', 'muster:\n\ttoken: x\n', '2:1 YAML does not allow tabs for indentation'],
  ['an equals sign', 'hostname = a\nmuster: {}\n', '1:1 a key must be followed by a colon, not `=`'],
  ['a quote without its end', "muster:\n  zone: 'x\n  peers: [a]\n", '2:9 this quote is never closed'],
  [
    'the blanks of a web page',
    'muster:\n\u00A0\u00A0zone: x\n',
    '2:1 there is a non-standard space (U+00A0) before the key',
  ],
  [
    'a blank of a web page',
    'muster:\n  zone:\u00A0x\n  peers: []\n',
    '2:8 there is a non-standard space (U+00A0) here',
  ],
  [
    'the frame of a chat',
    '```yaml\nhostname: a\n```\n',
    '1:1 this Markdown code fence was copied along with the configuration',
  ],
  [
    'a colon in a command',
    'runcmd:\n- echo a: b\n',
    '2:3 expected a string or a list of strings, found a map',
  ],
])('%s', (_, text, line) => {
  expect(told(text)).toEqual([line])
  // No part of the token is shown.
  expect(JSON.stringify(readConfig([{ path: 'a.yaml', text }]))).not.toContain('ijklmn')
})

it('texts below a key may be indented as they like', () => {
  const text = `write_files:
- path: /a
  content: |
      first
     second
    third
- {path: /b}
  # a remark
hostname: a
`
  expect(
    readConfig([{ path: 'a.yaml', text: text.replace('     second\n    third\n', '       second\n') }])
      .config,
  ).toBeDefined()
})

it.each([
  ['muster: {timers: {settle: 0}}', 'must be greater than 0', 'The default is `1m`.'],
  [
    'muster: {control_plane: "9"}',
    'expected a number, found a string',
    'Use a number from 1 to 7, without quotes.',
  ],
  [
    'users: admin',
    'expected a list, found a string',
    'Use a list: each item starts with a line such as `- name: …`.',
  ],
  ['muster: {zone: a, zones: b}', 'unknown key `zones`', undefined],
  ['kairos: {network_token: x}', 'unknown key `kairos`', 'Did you mean `p2p`?'],
  ['k3s: {disable: [traefik]}', 'unknown key `disable`', 'Did you mean `muster.k3s.disable`?'],
  ['muster: {hostname: a}', 'unknown key `hostname`', 'It belongs one level up, next to `muster:`.'],
  [
    'stages: {boot: [{path: /a, permissions: 0600, content: x}]}',
    '`path`, `permissions` and `content` belong under `files:`',
    'Add `files:` above them, and `- ` before the first.',
  ],
  ['users: [{name: a, path: /a}]', 'unknown key `path`', undefined],
])('a hint names what is allowed in this place: %s', (text, message, suggestion) => {
  const [first, ...others] = readConfig([{ path: 'a.yaml', text }]).diagnostics.filter(
    ({ severity }) => severity === 'error',
  )
  expect(others).toEqual([])
  expect([first?.message, first?.suggestion]).toEqual([message, suggestion])
})

it('names a non-standard space although comments follow its line', () => {
  const text = '#cloud-config\nhostname:\u00A0till-7\n\n# The cluster.\nmuster:\n  zone: a\n'
  expect(readConfig([{ path: 'site.yaml', text }]).diagnostics).toMatchObject([
    { line: 2, column: 10, message: expect.stringContaining('U+00A0') },
  ])
})
