// Proves how Kairos' keys are read if muster's own keys are there too, and if they have another meaning in Kairos.
import { describe, expect, it } from 'vitest'
import type { ConfigReading } from '../../src/config/index.ts'
import { readConfig } from '../../src/config/index.ts'

const read = (text: string): ConfigReading => readConfig([{ path: 'a.yaml', text }], 'machine')
const said = (text: string): readonly string[] =>
  read(text).diagnostics.map(({ severity, path, message }) => `${severity} ${path}: ${message}`)

describe('`p2p.minimum_nodes`', () => {
  const beside = (bootstrap: string): string => `p2p: {minimum_nodes: 5}\nmuster: {bootstrap: ${bootstrap}}\n`

  it.each(['{delay: 30s}', '{auto: false}', '{expect: 5}'])('counts beside %s', (bootstrap) => {
    expect(read(beside(bootstrap)).config?.bootstrap).toEqual({ mode: 'expect', expect: 5 })
  })

  it.each([
    ['{expect: 4}', 'expect'],
    ['{expect: 4, tolerate: 1}', 'expect'],
    ['{single: true}', 'single'],
    ['{auto: true}', 'auto'],
  ])('contradicts %s', (bootstrap, key) => {
    expect(said(beside(bootstrap))).toContainEqual(
      expect.stringContaining(`error p2p.minimum_nodes: conflicts with muster.bootstrap.${key}`),
    )
  })
})

it('`auto: false` alone is told to change nothing', () => {
  const { config, diagnostics } = read('muster: {bootstrap: {auto: false}}\n')
  expect(config?.bootstrap).toBeUndefined()
  expect(diagnostics).toMatchObject([
    {
      severity: 'warning',
      path: 'muster.bootstrap.auto',
      suggestion: expect.stringContaining('`expect: N`'),
    },
  ])
})

describe('flags of k3s', () => {
  it('that stand in both lists are all given, the own ones last', () => {
    const { config } = read(`
k3s: {args: [--node-label=a=1, --x=1]}
k3s-agent: {args: [--node-label=c=3]}
muster: {k3s: {server_args: [--node-label=b=2], agent_args: [--node-label=d=4, --y=1]}}
`)
    expect(config?.spec.k3s).toMatchObject({
      serverArgs: { 'node-label': ['a=1', 'b=2'], x: ['1'] },
      agentArgs: { 'node-label': ['c=3', 'd=4'], y: ['1'] },
    })
  })

  it.each([
    ['k3s: {args: [--node-label=a=b]}', 'k3s.args.0', 'servers', 'kubectl label node'],
    ['k3s-agent: {args: [--node-taint=a=b:NoSchedule]}', 'k3s-agent.args.0', 'workers', 'kubectl taint node'],
  ])('of one machine are for all, and there is another way: %s', (text, path, whose, way) => {
    const message = expect.stringContaining(`applies to all ${whose}`) as string
    const suggestion = expect.stringContaining(way) as string
    expect(read(text).diagnostics).toMatchObject([{ severity: 'warning', path, message, suggestion }])
  })

  it.each(['write-kubeconfig-mode=644', 'write-kubeconfig=/x', 'disable-etcd'])(
    '--%s is left out with a warning',
    (flag) => {
      expect(read(`k3s: {args: [--${flag}]}`).config?.spec.k3s.serverArgs).toEqual({})
      expect(said(`k3s: {args: [--${flag}]}`)).toEqual([expect.stringContaining('the flag is ignored')])
    },
  )
})

const differing = (path: string): unknown =>
  expect.stringMatching(new RegExp(`^warning ${path}: .*flags under .* must be identical`))

it('`k3s-agent.enabled` makes no worker, and says what does', () => {
  const text = 'k3s-agent: {enabled: true}\n'
  const alike = differing('k3s-agent.enabled')
  expect(said(text)).toEqual([
    expect.stringContaining('warning k3s-agent.enabled: does not make this node a worker'),
    alike,
  ])
  expect(said(`${text}muster: {roles: [worker]}\n`)).toEqual([alike])
})

it('a file for one role is told that the flags must be those of the others', () => {
  expect(said('p2p: {role: master}\n')).toEqual([differing('p2p.role')])
  expect(said('k3s-agent: {enabled: true}\np2p: {role: worker}\n')).toEqual([differing('p2p.role')])
  expect(said('k3s: {enabled: true, args: [--x=1]}\n')).toEqual([])
})

describe('`k3s.enabled: false`', () => {
  const off = 'k3s: {enabled: false}\n'

  it.each(['p2p: {network_token: x}\n', 'k3s-agent: {enabled: true}\n'])(
    'is passed over beside %s',
    (other) => {
      expect(read(off + other).config?.k3s.enabled).toBe(true)
      expect(said(off + other)).toContainEqual(expect.stringMatching(/^warning k3s.enabled: .* is ignored/))
      const own = 'muster: {k3s: {enabled: false}}\n'
      expect(read(off + other + own).config?.k3s.enabled).toBe(false)
    },
  )

  it('counts alone', () => {
    expect(read(off).config?.k3s.enabled).toBe(false)
    expect(said(off)).toEqual([])
  })
})

it('an empty text says nothing, but is a value of a variable and a mistake in own keys', () => {
  const text = `config_url: ""
p2p: {role: "", network_token: "", loglevel: ""}
kubevip: {eip: "", manifest_url: ""}
install: {source: "", grub_options: {extra_cmdline: ""}}
k3s: {env: {HTTP_PROXY: ""}}
ssh_pwauth: false
users: [{name: kairos, passwd: x, gecos: "", shell: ""}]
stages: {fs: , boot: [{name: "", users: {admin: }, environment: {A: ""}}]}
`
  const { config, diagnostics } = read(text)
  expect(diagnostics).toEqual([])
  expect(config).toMatchObject({
    token: undefined,
    roles: ['control-plane', 'worker'],
    k3s: { serverEnvironment: { HTTP_PROXY: '' } },
    machine: { stages: { fs: [], boot: [{ environment: { A: '' } }] } },
  })
  expect(said('muster: {zone: ""}\np2p: {rol: ""}\n')).toEqual([
    'error muster.zone: must not be empty',
    'error p2p.rol: unknown key `rol`',
  ])
})

it.each([
  'verify: true',
  'arch: amd64',
  'eject-cd: true',
  'cloud-init-paths: [/some/path]',
  'squash-no-compression: true',
  'upgrade: {extra-dirs-rootfs: [/data]}',
  'reset: {extra-dirs-rootfs: [/data]}',
])('`%s` is known, and nobody acts on it yet', (text) => {
  const key = text.split(':')[0]!
  expect(said(text)).toEqual([expect.stringContaining(`warning ${key}: is accepted but ignored`)])
})

it('a template that is not filled in is a warning with its place', () => {
  const step = '{hostname: "{{ .UUID }}", files: [{path: /a, content: "{{ .MachineID }}"}]}'
  const { diagnostics } = read(`stages:
  boot:
  - ${step}
  - {hostname: "kairos-{{ trunc 4 .Hostname }}"}
write_files: [{path: /a, content: "{{ .MachineID }}"}]
runcmd: [a, [echo, "{{ .UUID }}"]]
`)
  const message = expect.stringContaining('only expanded in host names') as string
  const unknown = expect.stringContaining('is ignored: `{{ trunc 4 .Hostname }}`') as string
  expect(diagnostics).toMatchObject([
    { severity: 'warning', path: 'stages.boot.0.files.0.content', line: 3, message },
    { severity: 'warning', path: 'stages.boot.1.hostname', line: 4, message: unknown },
    { severity: 'warning', path: 'write_files.0.content', line: 5, message },
    { severity: 'warning', path: 'runcmd.1.1', line: 6, message },
  ])
})
