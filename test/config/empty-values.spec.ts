// Proves that no key of the schema loses its value silently, and that a machine with such a file boots safely.
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import type { ConfigAge } from '../../src/config/diagnostics.ts'
import type { ConfigReading } from '../../src/config/index.ts'
import { configSchema, readConfig } from '../../src/config/index.ts'
import type { JsonSchema } from '../../src/config/json-schema.ts'
import { decodeContent } from '../../src/os/boot/plan-files.ts'
import { readInstallOptions } from '../../src/os/install/install-options.ts'
import type { DiskFacts } from '../../src/os/model/disk-facts.ts'
import { selects } from '../../src/os/model/disk-selector.ts'

function read(age: ConfigAge, ...texts: readonly string[]): ConfigReading {
  return readConfig(
    texts.map((text, index) => ({ path: `${index}.yaml`, text })),
    'machine',
    [],
    age,
  )
}

function said(...texts: readonly string[]): string {
  return read('new', ...texts)
    .diagnostics.map(({ severity, path, message }) => `${severity} ${path}: ${message}`)
    .join('\n')
}

/** Every key, also in lists and in maps with free keys. */
function keysOf({
  properties = {},
  items,
  additionalProperties: free,
  anyOf = [],
}: JsonSchema): readonly string[] {
  const below = (step: string, schema: JsonSchema): string[] => keysOf(schema).map((key) => `${step}.${key}`)
  return [
    ...Object.entries(properties).flatMap(([name, schema]) => [name, ...below(name, schema)]),
    ...(items ? below('0', items) : []),
    ...(typeof free === 'object' ? below('boot', free) : []),
    ...anyOf.flatMap(keysOf),
  ]
}

function fileWith(key: string, value: string): string {
  const lines = key.split('.').map((step, depth) => '  '.repeat(depth) + (step === '0' ? '-' : `${step}:`))
  return `${lines.join('\n')} ${value}\n`
}

const vanishing = ['', '~', '#4-crates', '&4-crates', '!4-crates']

describe('a key without a value', () => {
  const keys = keysOf(configSchema())

  it.each(vanishing)('is named, wherever it is in the schema: `%s`', (value) => {
    expect(keys.length).toBeGreaterThan(400)
    const silent = keys.filter((key) => !said(fileWith(key, value)).includes(` ${key}: has no value`))
    // cloud-init documents `sudo: null`.
    expect(silent).toEqual(['muster', 'users.0.sudo', 'stages.boot.0.users.boot.sudo'])
  })

  it.each([
    ...keys.filter((key) => /\.disk(\.|$)|\.(only_\w+|if_files|permissions|lock_passwd)/.test(key)),
    ...`wifi.password install.device install.encrypt install.encrypted_partitions muster.token muster.admission muster.voucher
      muster.roles muster.bootstrap.expect muster.k3s.api_from muster.backup.directory ssh_pwauth user stages.boot.0.if
      stages.boot.0.node`.split(/\s+/),
  ])('is refused where the default is dangerous: %s', (key) => {
    for (const value of [...vanishing, '""', '" "'])
      expect(said(fileWith(key, value))).toContain(`error ${key}: has no value`)
  })

  it('keeps a machine off an open network', () => {
    const { config, diagnostics } = read(
      'in-use',
      'hostname: a\nwifi:\n  ssid: Shop\n  password: #4-crates\n',
    )
    expect(config?.hostname).toBe('a')
    expect(config?.machine.wifi).toBeUndefined()
    expect(diagnostics).toMatchObject([{ severity: 'warning', path: 'wifi.password', line: 4 }])
  })

  it.each([
    'device: ',
    'disk: {}',
    'disk: {serial: ""}',
    'data_disks: [{name: a, mount: /a, disk: {model: }}]',
  ])('selects no disk on a machine: %s', (line) => {
    const disk = {
      type: 'disk',
      path: '/dev/sda',
      sizeBytes: 1e12,
      serial: '',
      aliases: [],
    } as unknown as DiskFacts
    const { options } = readInstallOptions(read('in-use', `install: {${line}}`).config?.machine.install)
    expect(selects({}, disk)).toBe(true)
    expect(selects(options.selector ?? options.dataDisks[0]?.disk ?? {}, disk)).toBe(false)
  })

  it('may be filled in by a later file, but does not silently keep the value of an earlier one', () => {
    const files = ['install: {device: }', 'install: {device: /dev/sda}']
    expect(said(...files)).toBe('')
    expect(said(...files.toReversed())).toBe(
      'error install.device: has no value, so the one in 0.yaml:1 applies',
    )
    expect(said('hostname: a', 'hostname:')).toContain('warning hostname: has no value')
  })
})

it.each([
  '#4-crates',
  '&4-crates',
  '!4-crates',
  '!4!crates',
  '*4-crates',
  '|x-crates',
  'long-enough #crates',
  '&crates long-enough',
])('the password `%s` is reported, and not printed', (value) => {
  const { diagnostics } = read('new', `wifi:\n  ssid: Shop\n  password: ${value}\n`)
  expect(diagnostics).not.toEqual([])
  expect(JSON.stringify(diagnostics)).not.toContain('crates')
})

it.each([
  ['wifi:\n  ssid: Shop #2\n', 'warning wifi.ssid: may have lost its end'],
  ['users:\n- name: a\n  passwd: #x\n', 'error users.0.passwd: has no value'],
  ['users:\n- name: a\n  passwd: $PASSWORD\n', 'a variable that was not replaced'],
  ['install: {disk: {serial: "*"}}', 'warning install.disk.serial: matches any disk'],
  ['bootcmd:\n- echo a: b\n- sync\n', 'error bootcmd.0: expected a string'],
  ['bootcmd: echo a\n', 'error bootcmd: expected a list'],
  ['chpasswd:\n  list:\n  - root: word\n', 'error chpasswd.list.0'],
  ['write_files: [{path: /a, content: !!binary //79}]', 'would lose bytes'],
])('reports %j', (text, expected) => {
  expect(said(text)).toContain(expected)
  expect(read('in-use', text).config).toBeDefined()
})

it.each([
  'wifi: {ssid: Open}',
  'wifi:\n  ssid: "Shop #2" #here\n  password: green#crates # ask Ann\n',
  'wifi: {ssid: &a long-enough, password: *a }',
  'hostname: a #comment',
  'install: {device: "", disk: {serial: A}, encrypted_partitions: []}',
])('accepts %j', (text) => {
  expect(said(text)).toBe('')
})

it.each(['00123456', '12345678901234567890', '1234e567', '0x12345678', '1234567.10'])(
  'keeps the digits of %s',
  (text) => {
    const { config } = read('new', `wifi: {ssid: a, password: ${text}}\ninstall: {disk: {serial: [${text}]}}`)
    expect(config?.machine).toMatchObject({ wifi: { password: text }, install: { disk: { serial: [text] } } })
  },
)

it('keeps the bytes of a compressed `!!binary`', () => {
  const text = `write_files: [{path: /a, encoding: gzip, content: !!binary ${gzipSync('hello').toString('base64')}}]`
  expect(String(decodeContent(read('new', text).config?.machine.writeFiles[0]?.content ?? '', 'gzip'))).toBe(
    'hello',
  )
})
