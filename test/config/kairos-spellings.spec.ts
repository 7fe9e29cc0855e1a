// Proves which of Kairos' keys and spellings pass with a warning, and that their neighbours stay errors.
import { expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { validateConfig } from '../../src/client/validate-config.ts'

const { token } = newNetwork({ name: 'shop' })
const read = (text: string): ReturnType<typeof validateConfig> =>
  validateConfig([
    { path: 'a.yaml', text: `muster: {token: ${token}}\nssh_authorized_keys: [github:ada]\n${text}` },
  ])

it.each([
  ['k3s: {enable: true}', ['warning k3s.enable']],
  [
    'p2p: {role: none, loglevel: trace, minimum_nodes: 0, auto: {enabled: true, enable: true}}',
    ['warning p2p.auto.enable'],
  ],
  ['p2p: {auto: {ha: {enabled: true, enable: false}}}', ['error p2p.auto.ha.enable']],
  ['upgrade: {registry-auth: {username: a, password: 0123}, reboot: true}', ['warning upgrade.reboot']],
  ['install: {registry-auth: {}}', []],
  ['install: {registry-auth: {username: a}}', ['error install.registry-auth']],
  ['upgrade: {registry-auth: {auth: YTpi, file: /a}}', ['error upgrade.registry-auth']],
  ['k3s: {enable: true, enabled: false}', ['error k3s.enable']],
  [
    'stages: {boot: [{files: [{name: Greeting, path: /etc/motd, content: hi}]}]}',
    ['warning stages.boot.0.files.0.name'],
  ],
  [
    'install: {bundles: [{targets: [a]}]}\nkairos: {entangle: {}}',
    ['warning install.bundles', 'warning kairos'],
  ],
  ['bundles: [{targets: [a]}]\nkairos: {role: worker}', ['warning bundles', 'error kairos']],
  ['install: {grub_options: {extra_cmdline: quiet, timeout: 1}}', ['warning install.grub_options.timeout']],
  [
    'install: {extra-dirs-rootfs: [/var/lib/longhorn, /scans, ../a]}',
    ['warning install.extra-dirs-rootfs.1', 'error install.extra-dirs-rootfs.2'],
  ],
  ['install: {extra-partitions: [{name: a, size: 64, fs: ext3}]}', []],
  ['stages: {after-reset: [], provider-kairos.bootstrap.after.k3s-ready: []}', []],
  ['stages: {after-reset: [{node: "("}]}', ['warning stages.after-reset.0.node']],
])('%s', (text, expected) => {
  expect(read(text).diagnostics.map(({ severity, path }) => `${severity} ${path}`)).toEqual(expected)
})

it.each(['enabled', 'enable'])('`%s` switches high availability and the virtual IP', (key) => {
  const { config } = read(`p2p: {auto: {ha: {${key}: false}}}\nkubevip: {${key}: false, eip: 192.0.2.9}`)
  expect([config?.spec.controlPlane, config?.k3s.apiAddress]).toEqual([1, undefined])
})

it.each([
  ['phonehome: {url: a}', 'muster.alerts.heartbeat_url'],
  ['install: {extensions: [a]}', 'docs/guides/dockerfile.md'],
  ['install: {ssh_hardening: true}', 'ssh_pwauth'],
  ['upgrade: {registry-auth: {registry-token: s3cret}}', 'identity-token'],
])('refuses `%s` with the nearest way', (text, way) => {
  const errors = read(text).diagnostics.filter(({ severity }) => severity === 'error')
  expect(errors).toMatchObject([{ suggestion: expect.stringContaining(way) }])
  expect(JSON.stringify(errors)).not.toContain('s3cret')
})

it('the other spelling of a switch takes effect', () => {
  const { config } = read('k3s: {enable: false}\nkubevip: {enabled: false, eip: 192.0.2.9}')
  expect(config?.k3s).toMatchObject({ enabled: false, apiAddress: undefined })
})
