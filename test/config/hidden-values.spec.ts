// Proves that the configuration for Git has no secret, and gives back the same text.
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { parse, stringify } from 'yaml'
import { essenceOf, hideValues, joinOnly, readConfig, revealValues } from '../../src/config/index.ts'
import { configSchema, type JsonSchema } from '../../src/config/json-schema.ts'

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
  'runcmd:\n  - enrol hunter2\n',
  'runcmd:\n  - enrol --token hunter2 # public\n',
  'runcmd:\n  # - enrol hunter2\n  - reboot\n',
  '# See https://example.com/hunter2\nhostname: a\n',
  'ssh_authorized_keys: [https://example.com/hunter2]\n',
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
    '#cloud-config\n# The shop\nusers: [{name: admin, lock_passwd: true, groups: [admin]}]\nruncmd:\n  - reboot # public\n' +
    'muster: {control_plane: 3, admission: approve, discovery: {dht: public}, backup: {s3: {endpoint: "https://a.example"}}}\n'
  expect(hideValues(text, () => 'x', ['reboot'])).toBe(text)
})

/** For each place where the schema takes a text: its key, and a configuration with the marker there. */
function planted(schema: JsonSchema, marker: string): readonly (readonly [string, unknown])[] {
  const { properties = {}, additionalProperties: other, items, anyOf, type } = schema
  if (anyOf) return anyOf.flatMap((form) => planted(form, marker))
  if (items) return planted(items, marker).map(([key, value]) => [key, [value]])
  if (type === undefined) return [marker, [marker], { any: marker }].map((value) => ['', value])
  if (type !== 'object') return [['', marker]]
  return Object.entries({ ...properties, ...(typeof other === 'object' && { any: other }) }).flatMap(
    ([name, child]) =>
      planted(child, marker).map(
        ([key, value]) => [key ? `${name}.${key}` : name, { [name]: value }] as const,
      ),
  )
}

it('shows a text only under the keys that the manual lists as public', () => {
  const all = planted(configSchema(), 'marker')
  const shown = all.filter(([, config]) => hideValues(stringify(config), () => 'x').includes('marker'))
  expect(all.length).toBeGreaterThan(600)
  const page = readFileSync(new URL('../../docs/reference/site-folder.md', import.meta.url), 'utf8')
  const listed = /## What stays out of Git[^]*?\n\n(\|[^]*?)\n\n/.exec(page)![1]!.match(/(?<=`)[\w.]+(?=`)/g)!
  const isListed = (key: string): boolean =>
    listed.some((end) => new RegExp(`(^|\\.)${end}(\\.any)?$`).test(key.replace(/^(muster\.timers).*/, '$1')))
  expect([...new Set(shown.map(([key]) => key))].filter((key) => !isListed(key))).toEqual([])
})

it.each([
  '#cloud-config\nmuster: {bootstrap: {delay: 10s}}\n',
  'write_files: [{path: /a, permissions: 0644}]\n',
])('media that only join differ from %j in nothing else', (text) => {
  expect(readConfig([{ path: '', text: joinOnly(text) }]).config?.bootstrapDelayMs).toBeGreaterThan(3e11)
  expect(essenceOf(joinOnly(text))).toBe(essenceOf(text))
  expect(essenceOf(`${text}hostname: a\n`)).not.toBe(essenceOf(text))
})
