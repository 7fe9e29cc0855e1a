// Proves that keys and values of Kairos, yip and cloud-init are accepted, or rejected with what to write instead.
import { expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'

const said = (text: string): readonly string[] =>
  readConfig([{ path: 'a.yaml', text }], 'machine').diagnostics.map(
    ({ path, message, suggestion }) => `${path}: ${message}|${suggestion ?? ''}`,
  )

it.each([
  'muster: {bootstrap: {expect: 3, delay: 0s}}',
  'write_files: [{path: /a, content: "", encoding: gzip+b64}]',
  'users: [{name: a, no_user_group: true, no_log_init: true}]',
  'install: {device: auto}',
  'write_files: [{path: /etc/rancher/k3s/config.yaml.d/60-site.yaml, content: "node-label+: [rack=a]"}]',
  'install: {device: /dev/disk/by-id/nvme-X}',
])('is taken: %s', (text) => expect(said(text)).toEqual([]))

it.each([
  [
    'install: {system.size: 4096}',
    'install.system.size: unknown key `system.size`|Nest the keys: `system:`, with `size:` indented below it.',
  ],
  [
    'install: {device: sda}',
    'install.device: expected `auto` or a path such as `/dev/disk/by-id/…`; `install.disk` selects one by its properties|',
  ],
  [
    'stages: {boot: [{files: [{path: /a, encoding: b65}]}]}',
    'stages.boot.0.files.0.encoding: expected b64, base64, gz, gzip, gz+b64, gz+base64, gzip+b64, gzip+base64 or text/plain|Did you mean `b64`?',
  ],
  [
    'muster: {timers: {settle: 30}}',
    'muster.timers.settle: expected a duration such as 500ms, 3s or 5m|Add a unit: `30s`.',
  ],
  [
    'muster: {timers: {settle: "30"}}',
    'muster.timers.settle: expected a duration such as 500ms, 3s or 5m|Add a unit: `30s`.',
  ],
  [
    'packages: [vim]',
    'packages: is not supported by muster and has no effect|Build them into the image: `muster iso --base none --packages NAME`.',
  ],
  [
    'ntp: {}',
    'ntp: is not supported by muster and has no effect|Use `timesyncd` in a step of `stages.boot`.',
  ],
  [
    'muster: {k3s: {agent_args: [--node-lable=a=b]}}',
    'muster.k3s.agent_args.0: unknown k3s flag `--node-lable`: workers would fail to start|Did you mean `--node-label`?',
  ],
  [
    'muster: {k3s: {server_args: [--disable-kubeproxy, --a-flag-of-later-days]}}',
    'muster.k3s.server_args.0: unknown k3s flag `--disable-kubeproxy`: k3s would ignore it|Did you mean `--disable-kube-proxy`?',
  ],
  [
    'write_files: [{path: /etc/rancher/k3s/config.yaml, content: "server: https://192.0.2.10:6443\\ntoken: old"}]',
    'write_files.0.content: `server` in /etc/rancher/k3s/config.yaml: k3s would wait for that server instead of bootstrapping a cluster|Remove the key: muster sets what k3s needs.',
  ],
  [
    'stages: {boot: [{files: [{path: /etc/rancher/k3s/config.yaml.d/1.yml, content: "cluster-init: true"}]}]}',
    'stages.boot.0.files.0.content: `cluster-init` in /etc/rancher/k3s/config.yaml.d/1.yml: this key is only valid on servers, and k3s on a worker would exit|Remove the key: muster sets what k3s needs.',
  ],
  [
    'runcmd: ["curl -sfL https://get.k3s.io | K3S_TOKEN=demo sh -s - server --cluster-init"]',
    'runcmd.0: installs a second k3s next to the one that muster manages|Remove this line.',
  ],
  // The space after the colon is missing, so that the secret is part of the key.
  ['muster: {token:muster1-abcdefgh}', 'muster.token: unknown key `token:…`|Put a space after the colon.'],
  [
    'users: [{name: a, passwd:hunter22}]',
    'users.0.passwd: unknown key `passwd:…`|Put a space after the colon.',
  ],
])('is told what to write: %s', (text, line) => {
  expect(said(text)).toEqual([line])
  const { diagnostics } = readConfig([{ path: 'a.yaml', text }], 'machine')
  expect(JSON.stringify(diagnostics)).not.toMatch(/hunter|abcdefgh/)
})
