// Proves what the rules under `machines:` do on which hardware, and that each mistake gets one clear error.
import { needsOf } from '../../src/cli/commands/image-build.ts'
import { mountsOfSite } from '../../src/cli/apps/site-mounts.ts'
import { ownDigestOf, readConfig } from '../../src/config/index.ts'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { withOwnFiles } from '../../src/client/folder/own-files.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { actionsOf } from '../../src/client/rollout/config-actions.ts'
import { validateConfig } from '../../src/client/validate-config.ts'
import { type Hardware, readHardware } from '../../src/system/hardware.ts'

const till: Hardware = {
  serial: '0042',
  model: 'LENOVO 10M7',
  assetTag: '',
  arch: 'amd64',
  memoryGB: 8,
  macs: ['02:00:5e:10:00:0a'],
  devices: ['usb:05e0:1200'],
  name: 'till',
}
const stick: Hardware = { ...till, serial: '', model: '', memoryGB: 2, macs: [], devices: [], name: 'stick' }
const readOn = (text: string, hardware: Hardware) =>
  readConfig([{ path: '', text, hardware: () => hardware }], 'machine')
const head = `#cloud-config\nmuster:\n  token: ${newNetwork({ name: 'a', bootstrap: { mode: 'expect', expect: 2 } }).token}\n  admission: open\n`
const site = (...rules: readonly string[]): string =>
  `${head}machines:\n${rules.map((rule) => `  - ${rule}\n`).join('')}`

it.each([
  ['serial: 0042', true, false],
  ['serial: "*"', true, false],
  ['serial: [a, "0042"], arch: arm64', false, false],
  ['model: lenovo*', true, false],
  ['mac: 02-00-5E-10-00-0A', true, false],
  ['device: "usb:05e0:*"', true, false],
  ['max_memory: 2GB', false, true],
  ['min_memory: 2GB, name: st*', false, true],
])('{%s} matches the till: %s, and the stick: %s', (match, ...expected) => {
  const text = site(`{match: {${match}}, location: here}`)
  expect([till, stick].map((each) => readOn(text, each).config!.location === 'here')).toEqual(expected)
})

it.each([
  [site('{match: {}, location: a}'), /match/],
  [site('{match: {serial: }, location: a}'), /match/],
  [site('{location: a}'), /match/],
  [site('{match: {mac: 02:00}, location: a}'), /MAC address such as/],
  [site('{match: {arch: arm64}, muster: {control_plane: 1}}'), /same on all nodes/],
  [site('{match: {arch: arm64}, muster: {role: [witness]}}'), /role/],
  [site('{match: {arch: arm64}, labels: {"a b": c}}'), /no label/],
  [site('{match: {serial: a}, location: a}', '{match: {serial: A}, location: b}'), /contradicts the rule #1/],
  [site('{match: {serial: a}, hostname: till}', '{match: {serial: b}, hostname: till}'), /also the name/],
  [`${head}  lan: {addresses: 192.0.2.11-192.0.2.11}\n`, /room for 1 of the 2/],
  [`${head}  lan: {addresses: 192.0.2.0/24}\n`, /not a range/],
  [`${head}  lan: {addresses: 10.42.0.5-10.42.0.9}\n`, /overlaps the pod network/],
  [`${head}  lan: {addresses: 192.0.2.1-192.0.2.9, gateway: 192.0.2.1}\n`, /the gateway/],
  [`${head}  lan: {addresses: 192.0.2.5-192.0.2.9}\n  address: 192.0.2.7\n`, /virtual IP/],
])('mistake %# gets one error', (text, message) => {
  const errors = validateConfig([{ path: 'site.yaml', text }], 'either').diagnostics.filter(
    ({ severity }) => severity === 'error',
  )
  expect(errors.map((each) => `${each.path} ${each.message}`)).toEqual([expect.stringMatching(message)])
})

const nodes = [till, stick].map((hardware) => ({
  nodeId: hardware.name,
  name: hardware.name,
  hasImage: true,
  canReload: true,
  report: { hardware, rules: [], ownFiles: [], hasOwnAccounts: false, pending: 'nothing' as const },
}))

it('a change concerns only the machines that its rule matches', () => {
  const text = site('{match: {name: till}, labels: {a: b}}', '{name: spare, match: {serial: x}, location: a}')
  expect(actionsOf(head, text, nodes)).toEqual({
    actions: new Map([
      ['till', 'agent'],
      ['stick', 'nothing'],
    ]),
    unmatched: ['spare'],
    overriding: [],
  })
  const { actions, unmatched } = actionsOf(head, text, [
    { ...nodes[0]!, canReload: false },
    { ...nodes[1]!, report: null },
  ])
  expect([...actions.values(), unmatched]).toEqual(['reboot', undefined, []])
})

it.each([
  [site('{match: {arch: amd64}, hostname: one}'), 'the hostname one to till, stick'],
  [site('{match: {arch: amd64}, muster: {listen: {announce: [203.0.113.7]}}}'), 'one address to till, stick'],
  [site('{match: {arch: amd64}, muster: {roles: [worker]}}'), 'no node that may be a server'],
  [
    site('{match: {arch: amd64}, location: a}', '{match: {name: till}, location: b}'),
    'on till, the rules #1 and #2',
  ],
])('rules that would break the real machines are refused (%#)', (text, message) => {
  expect(() => actionsOf(head, text, nodes)).toThrow(message)
})

it("a node's own file becomes a rule, unless that would change its settings", () => {
  const take = (text: string, own: string, isBeforeSiteFile = false) =>
    withOwnFiles(text, { hardware: till, files: [{ name: '50_own.yaml', text: own, isBeforeSiteFile }] }, [
      stick,
    ])
  const own =
    '#cloud-config\n# The hall.\nmuster: {zone: hall}\nwrite_files: [{path: /etc/a, permissions: 0600}]\n'
  const { text } = take(head, own) as { text: string }
  expect(text).toMatch(/name: till\n *match: \{serial: 0042\}\n *# The hall/)
  expect(readOn(text, till).config).toMatchObject({
    zone: 'hall',
    machine: { writeFiles: [{ path: '/etc/a' }] },
  })
  expect(readOn(text, stick).config!.zone).toBe('')
  expect(take(text, own)).toEqual({ text })
  const ownFiles = [{ name: '50_own.yaml', digest: ownDigestOf({ path: '', text: own }) }]
  const previewOf = (next: string) =>
    actionsOf(head, next, [{ ...nodes[0]!, report: { ...nodes[0]!.report, ownFiles } }])
  expect(previewOf(text)).toMatchObject({ actions: new Map([['till', 'nothing']]), overriding: [] })
  expect(previewOf(text.replace('zone: hall', 'zone: yard')).overriding).toEqual(['50_own.yaml on till'])
  expect(take(head, 'muster: {control_plane: 1}')).toEqual({
    fault: expect.stringContaining('same on all nodes'),
  })
  expect(take(`${head}location: a\n`, 'location: b', true)).toEqual({
    fault: expect.stringContaining('would change'),
  })
})

it('a machine keeps what it has had, and a placeholder is no serial number', () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'muster-hardware-'))
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root.path, path)), { recursive: true })
    writeFileSync(join(root.path, path), text)
  }
  write('proc/meminfo', 'MemTotal:        3843000 kB\n')
  write('state/hardware.json', JSON.stringify(till))
  for (const serial of ['To Be Filled By O.E.M.', 'System Serial Number', '0000000000', ' \n']) {
    write('sys/class/dmi/id/product_serial', serial)
    expect(readHardware(root.path, 'state')).toMatchObject({ serial: '', memoryGB: 4, devices: [] })
  }
  write('sys/class/dmi/id/product_serial', '0042\n')
  expect(readHardware(root.path, 'state')).toMatchObject({ memoryGB: 8, devices: till.devices, name: 'till' })
})

it('a narrower rule that comes later is an exception', () => {
  const text = site('{match: {arch: amd64}, location: a}', '{match: {arch: amd64, name: till}, location: b}')
  expect(validateConfig([{ path: '', text }], 'either').config).toBeDefined()
  expect(readOn(text, till)).toMatchObject({ config: { location: 'b' }, rules: { conflicts: [] } })
})

it('the image and the applications count on what only a rule has', async () => {
  const text = site(
    '{match: {name: a}, wifi: {ssid: a}, install: {encrypt: tpm, data_disks: [{name: a, mount: /srv/a}]}}',
  )
  expect(await needsOf(text)).toMatchObject({ wifi: true, secureBoot: true })
  expect(mountsOfSite({ path: '', text })).toContain('/srv/a')
})
