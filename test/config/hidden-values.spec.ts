// Proves that the configuration for Git has no secret, and gives back the same text.
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { essenceOf, hideValues, joinOnly, readConfig, revealValues } from '../../src/config/index.ts'

it.each([
  'users: [{name: admin, passwd: hunter2}]',
  'users:\n  - name: admin\n    passwd: "hunter2"   # mine\n',
  'write_files:\n  - path: /a\n    content: |\n      one\n      hunter2\n\n  - path: /b\n',
  'k3s:\n  env:\n    ANY: hunter2\n  args: [--token, hunter2]\n',
  'name: &word hunter2\nwifi: {password: *word}\n',
  'runcmd:\n  - curl https://me:hunter2@example.com\n',
  '# password: hunter2\nhostname: a\n',
  'hostname: a # token: hunter2',
  'hostname: a\n---\nmuster: {backup: {s3: {secret_key: hunter2}}}\n',
  'hostname: <secret:hunter2>\n',
])('hides %j', (text) => {
  const values: string[] = []
  const shown = hideValues(text, (written) => String(values.push(written)))
  expect(shown).not.toContain('hunter2')
  expect(shown.slice(0, 1)).toBe(text.slice(0, 1))
  expect(() => parse(shown.split('---')[0]!)).not.toThrow()
  expect(revealValues(shown, (name) => values[Number(name) - 1]!)).toBe(text)
})

it('keeps what a reviewer needs', () => {
  const text =
    '#cloud-config\n# The shop\nusers: [{name: admin, lock_passwd: true, groups: [admin]}]\nruncmd: [reboot]\n'
  expect(hideValues(text, () => 'x')).toBe(text)
})

it.each([
  '#cloud-config\nmuster: {bootstrap: {delay: 10s}}\n',
  'write_files: [{path: /a, permissions: 0644}]\n',
])('media that only join differ from %j in nothing else', (text) => {
  expect(readConfig([{ path: '', text: joinOnly(text) }]).config?.bootstrapDelayMs).toBeGreaterThan(3e11)
  expect(essenceOf(joinOnly(text))).toBe(essenceOf(text))
  expect(essenceOf(`${text}hostname: a\n`)).not.toBe(essenceOf(text))
})
