// Changes every key of the schema in turn on a running site. Each must take effect, or be named, and has its class.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { assessSiteConfig } from '../../src/client/rollout/config-impact.ts'
import { fileWithSettings, settingsToApply, specInFile } from '../../src/client/rollout/config-settings.ts'
import { specChanges } from '../../src/client/spec-changes.ts'
import { validateConfig } from '../../src/client/validate-config.ts'
import { newVoucher } from '../../src/components/vouchers.ts'
import { actionFor, type ChangeAction, configSchema, readConfig } from '../../src/config/index.ts'
import type { JsonSchema } from '../../src/config/json-schema.ts'
import { fieldsOf } from '../../src/core/model/json.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { messageOf } from '../../src/errors/index.ts'
import { networkOf } from '../../src/os/site-config/later-token.ts'
import { FakeSite } from './fake-site.ts'
import { timeFactor } from '../support/time-factor.ts'

const { token, operatorKey } = newNetwork({ name: 'site' })
const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb0cGv6BSyAkyAt3LCqNzAzCFh2c6l+fGpC4PvQmB8N'
const base = { muster: { token }, ssh_authorized_keys: [sshKey] }

/** What a key needs beside it, by the beginning of its name. */
const neighbours: Readonly<Record<string, unknown>> = {
  'muster.address_': { 'muster.address': '192.0.2.20' },
  'muster.k3s.api_': { 'muster.k3s.api_address': '192.0.2.11' },
  'muster.alerts.': { 'muster.alerts.webhook_url': 'https://example.org/topic' },
  'muster.bootstrap.tolerate': { 'muster.bootstrap.expect': 5 },
  'muster.bootstrap.slack': { 'muster.bootstrap.expect': 9, 'muster.bootstrap.tolerate': 1 },
  'muster.discovery.dht_': { 'muster.discovery.dht': 'public' },
  'muster.backup.': {
    'muster.backup.s3': {
      endpoint: 'https://s3.example.org',
      bucket: 'one',
      access_key_id: 'a',
      secret_access_key: 'b',
    },
  },
  'muster.lan.': { 'muster.lan.addresses': '192.0.2.21-192.0.2.29' },
  'machines.': { 'machines.0': { match: { arch: 'arm64' }, location: 'here' } },
  'kubevip.': { 'kubevip.eip': '192.0.2.11' },
  'install.registry-auth.username': { 'install.registry-auth': { username: 'a', password: 'b' } },
  'install.registry-auth.password': { 'install.registry-auth': { username: 'a', password: 'b' } },
  'upgrade.registry-auth.username': { 'upgrade.registry-auth': { username: 'a', password: 'b' } },
  'upgrade.registry-auth.password': { 'upgrade.registry-auth': { username: 'a', password: 'b' } },
  'stages.boot.0.files.': { 'stages.boot.0.files.0.path': '/etc/one' },
  'stages.boot.0.directories.': { 'stages.boot.0.directories.0.path': '/etc/one' },
  'stages.boot.0.downloads.': {
    'stages.boot.0.downloads.0': { path: '/etc/one', url: 'https://example.org/one' },
  },
  'stages.boot.0.systemctl.overrides.': {
    'stages.boot.0.systemctl.overrides.0': { service: 'one', content: '[Unit]' },
  },
  'stages.boot.0.after': { 'stages.boot.0.name': 'other' },
  ...Object.fromEntries(
    ['ensure', 'delete'].map((verb) => [
      `stages.boot.0.${verb}_entities.`,
      {
        [`stages.boot.0.${verb}_entities.0`]: { path: '/etc/group', entity: 'kind: group\ngroup_name: one' },
      },
    ]),
  ),
  'install.data_disks.': { 'install.data_disks.0': { name: 'one', mount: '/srv/one' } },
  'users.': { 'users.0.name': 'till' },
  'wifi.': { wifi: { ssid: 'shop', password: 'long-enough', country: 'PT' } },
  'write_files.': { 'write_files.0.path': '/etc/one' },
}

/** Where neither the schema's examples nor its type give a valid value. */
const values: Readonly<Record<string, unknown>> = {
  'muster.token': newNetwork({ name: 'other' }).token,
  'muster.bootstrap.until': '2027-03-01',
  'muster.bootstrap.voters': [`12D3KooW${'a'.repeat(44)}`],
  'muster.voucher': newVoucher({
    networkId: networkOf(token)!,
    machines: 3,
    until: new Date(Date.now() + 1e9),
    operator: operatorKey.privateKeyText,
  }),
  'muster.addresses.ipv4': '10.99.0.0/16',
  'muster.k3s.cluster_cidr': '10.99.0.0/16',
  'muster.k3s.service_cidr': '10.99.0.0/16',
  'muster.k3s.cluster_dns': '10.43.0.11',
  'muster.k3s.disable': ['traefik'],
  'muster.backup.offsite_interval': '2h',
  'install.registry-auth.auth': btoa('a:b'),
  'upgrade.registry-auth.auth': btoa('a:b'),
  'muster.lan.prefix': 23,
  chpasswd: { users: [{ name: 'root', password: '$6$a$b' }] },
  ssh_authorized_keys: [`${sshKey} other`],
  'users.0.ssh_authorized_keys': [`${sshKey} other`],
  'machines.0.match.mac': '02:00:5e:10:00:01',
  'machines.0.match.device': 'usb:05e0:1200',
  'stages.boot.0.after': ['other'],
  'install.disk.path': '/dev/disk/by-path/pci-1',
  'install.data_disks.0.disk.path': '/dev/disk/by-path/pci-1',
  'stages.boot.0.users': { till: {} },
  'stages.boot.0.authorized_keys': { root: [sshKey] },
  'stages.boot.0.ensure_entities.0.entity': 'kind: group\ngroup_name: other',
  'stages.boot.0.delete_entities.0.entity': 'kind: group\ngroup_name: other',
  'install.source': 'oci:registry.example.org/os:1',
  'muster.roles': ['worker'],
  'muster.timers.probe_timeout': '400ms',
}

/** They are read before a machine has joined, so a running site has no use for them, and its next machine has. */
const forNewMachines = /^(install\.|muster\.(bootstrap\.|voucher$)|p2p\.minimum_nodes$)/

/** k0s is refused once it is switched on, `name` only describes the file, and a rule has no settings but the other keys. */
const withoutMeaning = /^(k0s(-worker)?\.|name$|machines\.)/

function keysOf(schema: JsonSchema, path = ''): readonly (readonly [string, JsonSchema])[] {
  const { properties, items, additionalProperties: each } = schema
  if (properties) return Object.entries(properties).flatMap(([key, inner]) => keysOf(inner, `${path}.${key}`))
  if (items?.properties) return keysOf(items, `${path}.0`)
  if (typeof each === 'object' && each.items?.properties) return keysOf(each, `${path}.boot`)
  return [[path.slice(1), schema]]
}

function candidatesOf(key: string, schema: JsonSchema): readonly unknown[] {
  if (key in values) return [values[key]]
  const texts = [
    'other',
    '/etc/other',
    '7m',
    '3Mbit',
    'https://other.example.org',
    'DE',
    'Europe/Lisbon',
    'de_DE.UTF-8',
    '8GB',
    '/dev/sdb',
  ]
  const byType: Readonly<Record<string, readonly unknown[]>> = {
    boolean: [true, false],
    integer: [5, 1, schema.maximum ?? 5_000],
    string: texts,
    array: [['other'], ['/srv/other'], ['--other=1']],
    object: [{ OTHER: 'value' }],
  }
  return [
    ...(schema.examples ?? []),
    ...(schema.enum ?? byType[schema.type ?? ''] ?? Object.values(byType).flat()),
  ]
}

function textOf(settings: object): string {
  const set = (tree: unknown, [key, ...rest]: readonly string[], value: unknown): unknown => {
    if (key === undefined) return value
    if (key === '0') return [set(Array.isArray(tree) ? tree[0] : undefined, rest, value)]
    return { ...fieldsOf(tree), [key]: set(fieldsOf(tree)[key], rest, value) }
  }
  const tree = Object.entries(settings).reduce<unknown>(
    (all, [key, value]) => set(all, key.split('.'), value),
    base,
  )
  return `#cloud-config\n${JSON.stringify(tree)}\n`
}

type Fate = ChangeAction | 'spec' | 'refused' | 'named' | 'invalid'

/** What becomes of a key, with the first of its values that does anything. */
function fateOf(key: string, schema: JsonSchema): { readonly fate: Fate; readonly text: string } {
  const beside = Object.assign(
    {},
    ...Object.entries(neighbours).flatMap(([start, more]) => (key.startsWith(start) ? more : [])),
  ) as object
  const before = textOf(beside)
  const spec = specInFile(before) ?? defaultSpec
  const fateWith = (text: string): Fate => {
    const { config, diagnostics } = validateConfig([{ path: 'site.yaml', text }])
    if (config === undefined) return 'invalid'
    try {
      const cluster = { text: before, spec: { networkId: networkOf(token)!, spec }, level: 6 }
      assessSiteConfig(text, cluster)
      if (settingsToApply(text, { text: before, spec, admission: 'open' }, {}).length > 0) return 'spec'
      const earlier = readConfig([{ path: '', text: before }], 'machine').config
      const action = earlier ? actionFor(earlier, config, 'machine') : 'reboot'
      if (action !== 'nothing') return action
    } catch (error) {
      // The refusal has the key as a file or as the spec spells it.
      const words = messageOf(error).replaceAll(/[_-]/g, '').toLowerCase()
      expect(words, key).toMatch(new RegExp(`${key.split(/[._-]/).at(-1)}|token|k3s\\.`))
      return 'refused'
    }
    return diagnostics.some(({ path }) => path !== '' && `${key}.`.startsWith(`${path}.`))
      ? 'named'
      : 'nothing'
  }
  let found: { readonly fate: Fate; readonly text: string } = { fate: 'invalid', text: before }
  for (const value of candidatesOf(key, schema)) {
    const text = textOf({ ...beside, [key]: value })
    const fate = fateWith(text)
    if (fate !== 'invalid') found = { fate, text }
    if (fate !== 'invalid' && fate !== 'nothing') break
  }
  return found
}

let fates: readonly { readonly key: string; readonly fate: Fate; readonly text: string }[]
const site = new FakeSite()
beforeAll(async () => {
  fates = keysOf(configSchema()).map(([key, schema]) => ({ key, ...fateOf(key, schema) }))
  await site.listen()
}, 360_000 * timeFactor)
afterAll(() => site.agent.close())

const keysWith = (wanted: Fate): readonly string[] =>
  fates.flatMap(({ key, fate }) => (fate === wanted ? key : []))

it('no key is ignored in silence', () => {
  expect(keysWith('nothing').filter((key) => !forNewMachines.test(key) && !withoutMeaning.test(key))).toEqual(
    [],
  )
})

it('each key applies live, at a reboot, or at an installation', async () => {
  const classes: Readonly<Record<Fate, string>> = {
    live: 'live',
    agent: 'live, with a restart of the agent',
    k3s: 'live, with a restart of k3s',
    spec: 'live, as a cluster setting',
    reboot: 'at a reboot',
    nothing: 'at an installation',
    refused: 'at an installation, or in a rule',
    named: 'never, with a warning',
    invalid: 'refused with every value that was tried',
  }
  const lines = fates
    .filter(({ key }) => !withoutMeaning.test(key))
    .map(
      ({ key, fate }) => `${key}: ${classes[fate]}
`,
    )
  await expect(lines.join('')).toMatchFileSnapshot('../fixtures/classes-of-keys.txt')
})

it("each of muster's own keys was tried with a valid value", () => {
  expect(keysWith('invalid').filter((key) => key.startsWith('muster.'))).toEqual([
    // The file has a token already.
    'muster.token_file',
  ])
})

it('`config apply` signs every cluster setting, and `spec set` can write each to the file', async () => {
  const path = join(site.agent.directory, 'site.yaml')
  const settings = fates.filter(({ fate }) => fate === 'spec')
  expect(settings.length).toBeGreaterThan(15)
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'done', reason: 'Done', message: 'All have it.' })
  site.siteConfig = { text: textOf({}) }
  site.change({ level: 6 })
  for (const { key, text } of settings) {
    site.spec = { networkId: networkOf(token)!, spec: defaultSpec }
    writeFileSync(path, text, { mode: 0o600 })
    const { code, stderr } = await site.sign('config', 'apply', '--file', path)
    const wanted = specInFile(text)!
    expect([key, code, specChanges(site.spec.spec, wanted)], stderr).toEqual([key, 0, []])
    const keys = specChanges(defaultSpec, wanted).map((change) => change.key)
    expect(sameData(specInFile(fileWithSettings(textOf({}), wanted, keys) ?? ''), wanted), key).toBe(true)
  }
})
