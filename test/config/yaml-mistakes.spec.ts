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
    '3:4 one blank too many before `bootstrap`: `token` above it begins in column 3',
  ],
  [
    'one blank too many at the top',
    'hostname: a\n muster:\n  zone: x\n',
    '2:2 one blank too many before `muster`: `hostname` above it begins in column 1',
  ],
  [
    'one blank too many in an item',
    'users:\n  - name: a\n     passwd: b\n',
    '3:6 one blank too many before `passwd`: `name` above it begins in column 5',
  ],
  [
    'one blank too many before an item',
    'users:\n  - name: a\n   - name: b\n',
    '3:4 one blank too many before `name`: the item above it begins in column 3',
  ],
  [
    'one blank too few',
    'muster:\n   token: x\n  zone: x\n',
    '3:3 one blank too few before `zone`: `token` above it begins in column 4',
  ],
  [
    'a key between two levels',
    'muster:\n  bootstrap:\n    expect: 3\n   zone: a\n',
    '4:4 `zone` begins in column 4, but `bootstrap` above it in column 3, and `expect` in column 5',
  ],
  [
    'a token that goes on at the beginning of a line',
    `muster:\n  token: ${token}\n${token.slice(8)}\n  zone: a\n`,
    '3:1 `token` of line 2 is broken: it goes on at the beginning of this line',
  ],
  [
    'the same at the end of the file, in three lines and in quotes',
    `muster:\n  token: "${token}\n${token.slice(8)}\n${token.slice(8)}"\n`,
    '3:1 `token` of line 2 is broken: it goes on at the beginning of this line',
  ],
  [
    'a key for SSH that goes on at the beginning of a line',
    'ssh_authorized_keys:\n  - ssh-rsa AAAA\nBBBB\nCCCC me\n',
    '3:1 the value of line 2 is broken: it goes on at the beginning of this line',
  ],
  ['a tab', 'muster:\n\ttoken: x\n', '2:1 YAML does not allow a tab before a key'],
  ['an equals sign', 'hostname = a\nmuster: {}\n', '1:1 a key is followed by a colon, not by `=`'],
  [
    'a quote without its end',
    "muster:\n  zone: 'x\n  peers: [a]\n",
    '2:9 the quote that begins here is not closed',
  ],
  [
    'the blanks of a web page',
    'muster:\n\u00A0\u00A0zone: x\n',
    '2:1 there is a special blank (U+00A0) before the key',
  ],
  [
    'a blank of a web page',
    'muster:\n  zone:\u00A0x\n  peers: []\n',
    '2:8 there is a special blank (U+00A0) here',
  ],
  [
    'the frame of a chat',
    '```yaml\nhostname: a\n```\n',
    '1:1 this line belongs to the page that the text was copied from',
  ],
  [
    'a colon in a command',
    'runcmd:\n- echo a: b\n',
    '2:3 expected text, or a list of texts, found a map of keys',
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
  ['muster: {timers: {settle: 0}}', 'must be more than 0', 'The usual value is `1m`.'],
  [
    'muster: {control_plane: "9"}',
    'expected a number, found text',
    'Write a number from 1 to 7, without quotes.',
  ],
  [
    'users: admin',
    'expected a list, found text',
    'Write it as a list: each item begins with a line such as `- name: …`.',
  ],
  ['muster: {zone: a, zones: b}', 'unknown key `zones`', undefined],
  ['kairos: {network_token: x}', 'unknown key `kairos`', 'Did you mean `p2p`?'],
  ['k3s: {disable: [traefik]}', 'unknown key `disable`', 'Did you mean `muster.k3s.disable`?'],
  ['muster: {hostname: a}', 'unknown key `hostname`', 'It belongs one level up, beside `muster:`.'],
  [
    'stages: {boot: [{path: /a, permissions: 0600, content: x}]}',
    '`path`, `permissions` and `content` belong under `files:`',
    'Write `files:` above them, and `- ` before the first.',
  ],
  ['users: [{name: a, path: /a}]', 'unknown key `path`', undefined],
])('a hint names what is allowed in this place: %s', (text, message, suggestion) => {
  const [first, ...others] = readConfig([{ path: 'a.yaml', text }]).diagnostics.filter(
    ({ severity }) => severity === 'error',
  )
  expect(others).toEqual([])
  expect([first?.message, first?.suggestion]).toEqual([message, suggestion])
})

it('names a special blank although comments follow its line', () => {
  const text = '#cloud-config\nhostname:\u00A0till-7\n\n# The cluster.\nmuster:\n  zone: a\n'
  expect(readConfig([{ path: 'site.yaml', text }]).diagnostics).toMatchObject([
    { line: 2, column: 10, message: expect.stringContaining('U+00A0') },
  ])
})
