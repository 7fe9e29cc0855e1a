// Proves how configuration files are read and where errors are located: each case is a complete file as users write it.
import { describe, expect, it } from 'vitest'
import type { ConfigReading } from '../../src/config/index.ts'
import { readConfig } from '../../src/config/index.ts'
import { hostGatewayRefusal } from '../../src/config/schema/muster.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'

function read(...texts: string[]): ConfigReading {
  return readConfig(texts.map((text, index) => ({ path: `${index + 1}.yaml`, text })))
}

/** Errors as `file:line:column key`, with what they say. */
function errorsOf(...texts: string[]): string[] {
  const { config, diagnostics } = read(...texts)
  const errors = diagnostics.filter(({ severity }) => severity === 'error')
  expect(config === undefined).toBe(errors.length > 0)
  return errors.map(
    ({ file, line, column, path, message }) => `${file}:${line}:${column} ${path}: ${message}`,
  )
}

function warningsOf(text: string): string[] {
  return read(text)
    .diagnostics.filter(({ severity }) => severity === 'warning')
    .map(({ path }) => path)
}

describe('what files mean', () => {
  it.each([[''], ['#cloud-config\n'], ['muster:\n'], ['{}']])('nothing said is the defaults: %j', (text) => {
    const { config, diagnostics } = read(text)
    expect(diagnostics).toEqual([])
    expect(config?.spec).toEqual(defaultSpec)
    expect(config).toMatchObject({
      token: undefined,
      bootstrap: undefined,
      roles: ['control-plane', 'worker'],
      zone: '',
    })
  })

  it('a witness has no other role', () => {
    expect(read('muster: {roles: [witness]}').config?.isWitness).toBe(true)
    expect(errorsOf('muster: {roles: [witness, worker]}')).toEqual([
      '1.yaml:1:17 muster.roles: a witness cannot have another role',
    ])
    expect(errorsOf('muster: {roles: [witness]}\np2p: {role: worker}').join()).toContain('conflicts with')
  })

  it('no file at all is the defaults', () => {
    expect(readConfig([]).config?.spec).toEqual(defaultSpec)
  })

  it('own keys', () => {
    const { config, diagnostics } = read(`
muster:
  token_file: /etc/muster/token
  bootstrap: {expect: 5, tolerate: 1, slack: 2}
  control_plane: 5
  addresses: {ipv4: 10.99.0.0/16}
  discovery: {mdns: false}
  peers: [192.0.2.1, "a.example.org:99", "2001:db8::1", "[2001:db8::2]:7", /dns4/b.example.org/tcp/1]
  zone: rack-1
  roles: [master]
  listen: {port: 99, overlay_port: 0}
  overlay: {mtu: 1280}
  k3s: {version: v1, external_ip: 192.0.2.7, service_cidr: 10.77.0.0/16, disable: [traefik], server_args: ["--a=b"], agent_args: [--x d]}
  timers: {probe_interval: 2s, settle: 500ms}
  state_directory: /tmp/x
  log_level: debug
`)
    expect(diagnostics).toEqual([])
    expect(config).toMatchObject({
      tokenFile: '/etc/muster/token',
      bootstrap: { mode: 'tolerate', expect: 5, tolerate: 1, slack: 2 },
      discovery: {
        mdns: false,
        beacon: true,
        dht: true,
        staticPeers: [
          '/ip4/192.0.2.1/tcp/99',
          '/dns/a.example.org/tcp/99',
          '/ip6/2001:db8::1/tcp/99',
          '/ip6/2001:db8::2/tcp/7',
          '/dns4/b.example.org/tcp/1',
        ],
      },
      zone: 'rack-1',
      roles: ['control-plane'],
      listen: { port: 99, overlayPort: 0 },
      overlay: { mtu: 1280 },
      k3s: { externalIp: '192.0.2.7' },
      stateDirectory: '/tmp/x',
      logLevel: 'debug',
      spec: {
        controlPlane: 5,
        addresses: { ipv4: '10.99.0.0/16' },
        timers: { probeIntervalMs: 2_000, settleMs: 500 },
        k3s: {
          version: 'v1',
          serviceCidr: '10.77.0.0/16',
          clusterDns: '10.77.0.10',
          disable: ['traefik'],
          serverArgs: { a: ['b'] },
          agentArgs: { x: ['d'] },
        },
      },
    })
  })

  it.each([
    ['{expect: 3}', { mode: 'expect', expect: 3 }],
    ['{single: true}', { mode: 'expect', expect: 1 }],
    ['{auto: true}', { mode: 'auto' }],
    ['{auto: true, single: false}', { mode: 'auto' }],
    ['{expect: 5, tolerate: 2}', { mode: 'tolerate', expect: 5, tolerate: 2, slack: 0 }],
    [
      `{voters: [${'B'.repeat(40)}, ${'A'.repeat(40)}]}`,
      { mode: 'voters', voters: ['A'.repeat(40), 'B'.repeat(40)] },
    ],
  ])('bootstrap %s', (block, setting) => {
    expect(read(`muster: {bootstrap: ${block}}`).config?.bootstrap).toEqual(setting)
  })

  it('later files win key by key, own lists are replaced, empty keys say nothing, and origins are kept', () => {
    const { config, origins } = read(
      'muster:\n  zone: a\n  control_plane: 5\n  peers: [192.0.2.1, 192.0.2.2]\n',
      'muster:\n  zone: b\n  control_plane:\n  peers: [192.0.2.3]\n',
    )
    expect(config?.zone).toBe('b')
    expect(config?.spec.controlPlane).toBe(5)
    expect(config?.discovery.staticPeers).toEqual(['/ip4/192.0.2.3/tcp/4710'])
    expect(origins.get('muster.zone')).toEqual({ file: '2.yaml', line: 2, column: 3 })
    expect(origins.get('muster.control_plane')).toEqual({ file: '1.yaml', line: 3, column: 3 })
    expect(origins.get('muster.peers')?.file).toBe('2.yaml')
  })

  it('anchors and merge keys', () => {
    const { config } = read(
      'muster:\n  listen: &ports {port: 1, overlay_port: 2}\n  overlay: {mtu: 1300}\n',
      '',
    )
    expect(config?.listen).toEqual({ port: 1, overlayPort: 2, announce: [], portMapping: false })
    const merged = read('muster:\n  k3s:\n    <<: {version: v1, path: /a}\n    path: /b\n').config
    expect([merged?.spec.k3s.version, merged?.k3s.path]).toEqual(['v1', '/b'])
  })

  it.each(['0644', '0o644'])('the file mode %s stays as it is written', (mode) => {
    const { config } = read(`write_files: [{path: /a, permissions: ${mode}}]`)
    expect(config?.machine.writeFiles[0]?.permissions).toBe(mode)
  })
})

describe('mistakes', () => {
  it.each<[string, readonly string[], string]>([
    ['unknown key', ['muster:\n  tokn: x\n'], '1.yaml:2:3 muster.tokn: unknown key `tokn`'],
    [
      'key twice',
      ['muster:\n  zone: a\n  zone: b\n'],
      '1.yaml:3:3 muster.zone: duplicate key; first defined on line 2',
    ],
    [
      'wrong type',
      ['muster:\n  control_plane: three\n'],
      '1.yaml:2:18 muster.control_plane: expected a number, found a string',
    ],
    [
      'fraction',
      ['muster: {control_plane: 1.5}'],
      '1.yaml:1:25 muster.control_plane: expected an integer, found the number 1.5',
    ],
    [
      'beyond bounds',
      ['muster: {control_plane: 9}'],
      '1.yaml:1:25 muster.control_plane: must be at most 7, found 9',
    ],
    [
      'unknown word',
      ['p2p: {role: boss}'],
      '1.yaml:1:13 p2p.role: expected master, control-plane, worker or none',
    ],
    ['missing key', ['users:\n- shell: /bin/sh\n'], '1.yaml:2:3 users.0.name: is required'],
    [
      'two tokens in one file',
      ['muster: {token: aaaa}\np2p: {network_token: bbbb}'],
      '1.yaml:2:22 p2p.network_token: conflicts with another token, set by muster.token in 1.yaml:1',
    ],
    [
      'two tokens in two files',
      ['muster: {token: aaaa}', 'muster: {token: bbbb}'],
      '2.yaml:1:17 muster.token: conflicts with another token, set by muster.token in 1.yaml:1',
    ],
    [
      'token and token file',
      ['muster: {token: /a, token_file: /a}'],
      '1.yaml:1:33 muster.token_file: conflicts with another token, set by muster.token in 1.yaml:1',
    ],
    [
      'two ways of founding',
      ['muster:\n  bootstrap:\n    expect: 3\n    single: true\n'],
      '1.yaml:4:13 muster.bootstrap.single: conflicts with muster.bootstrap.expect (1.yaml:3): only one bootstrap mode can be set',
    ],
    [
      'a lonely tolerate',
      ['muster: {bootstrap: {auto: true, tolerate: 1}}'],
      '1.yaml:1:44 muster.bootstrap.tolerate: requires `expect`',
    ],
    [
      'slack without tolerate',
      ['muster: {bootstrap: {expect: 3, slack: 1}}'],
      '1.yaml:1:40 muster.bootstrap.slack: requires `tolerate`',
    ],
    [
      'a network that is none',
      ['muster: {addresses: {ipv4: 10.300.0.0/16}}'],
      '1.yaml:1:28 muster.addresses.ipv4: is not an IPv4 network',
    ],
    [
      'a network too small',
      ['muster: {addresses: {ipv4: 10.9.0.0/30}}'],
      '1.yaml:1:28 muster.addresses.ipv4: the network is too small: it has room for 2 node(s)',
    ],
    [
      'an address in a network',
      ['muster: {addresses: {ipv4: 10.9.0.1/16}}'],
      '1.yaml:1:28 muster.addresses.ipv4: is a host address, not a network address',
    ],
    [
      'loopback',
      ['muster: {addresses: {ipv4: 127.0.0.0/16}}'],
      '1.yaml:1:28 muster.addresses.ipv4: is a reserved range that cannot be assigned to nodes',
    ],
    [
      'overlap with the pods',
      ['muster: {addresses: {ipv4: 10.42.0.0/24}}'],
      '1.yaml:1:28 muster.addresses.ipv4: overlaps the pod network (10.42.0.0/16), the default',
    ],
    [
      'overlap by a flag',
      ['k3s:\n  args:\n  - --cluster-cidr=10.144.0.0/16\n'],
      '1.yaml:3:5 k3s.args.0: overlaps the overlay network (10.144.0.0/16), the default',
    ],
    [
      'a peer that is none',
      ['muster: {peers: [1.2.3]}'],
      '1.yaml:1:18 muster.peers.0: is not a valid peer address',
    ],
    [
      'probe timers',
      ['muster: {timers: {probe_timeout: 3s}}'],
      '1.yaml:1:34 muster.timers.probe_timeout: the probe timeout (3000ms) must be shorter than the probe interval (1000ms)',
    ],
    [
      'template',
      ['hostname: "{{ nonsense }}"'],
      '1.yaml:1:11 hostname: `{{ nonsense }}` is not supported; use `{{ .MachineID }}`, `{{ .UUID }}` or `{{ trunc 4 .MachineID }}`',
    ],
    [
      'external database',
      ['p2p: {auto: {ha: {external_db: x}}}'],
      '1.yaml:1:32 p2p.auto.ha.external_db: an external database is not supported: the cluster uses embedded etcd',
    ],
    [
      'two numbers of servers',
      ['muster: {control_plane: 5}\np2p: {auto: {ha: {master_nodes: 2}}}'],
      '1.yaml:2:33 p2p.auto.ha.master_nodes: conflicts with muster.control_plane (1.yaml:1)',
    ],
    ['k0s', ['k0s: {enabled: true}'], '1.yaml:1:16 k0s.enabled: k0s is not supported'],
    [
      'a flag for servers alone',
      ['k3s-agent: {args: [--disable=traefik]}'],
      '1.yaml:1:20 k3s-agent.args.0: `--disable` is a server-only flag: workers would fail to start',
    ],
    [
      'a flag of the API for workers',
      ['k3s-agent: {args: [--kube-apiserver-arg=v=2]}'],
      '1.yaml:1:20 k3s-agent.args.0: `--kube-apiserver-arg` is a server-only flag: workers would fail to start',
    ],
    [
      'a short flag',
      ['k3s: {args: [-v]}'],
      '1.yaml:1:14 k3s.args.0: `-v` is not a long flag; use the form `--name=value`',
    ],
    [
      'a backend of flannel that the overlay does not carry',
      ['muster: {k3s: {flannel_backend: host-gw}}'],
      `1.yaml:1:33 muster.k3s.flannel_backend: ${hostGatewayRefusal}`,
    ],
    [
      'the same backend as a flag',
      ['muster: {k3s: {server_args: [--flannel-backend=host-gw]}}'],
      `1.yaml:1:30 muster.k3s.server_args.0: ${hostGatewayRefusal}`,
    ],
    [
      'a backend that k3s has no more, as a flag',
      ['k3s: {args: [--flannel-backend=wireguard]}'],
      '1.yaml:1:14 k3s.args.0: `wireguard` is not a supported flannel backend',
    ],
    [
      'a database as a variable',
      ['k3s: {env: {K3S_DATASTORE_ENDPOINT: x}}'],
      '1.yaml:1:37 k3s.env.K3S_DATASTORE_ENDPOINT: an external database is not supported: the cluster uses embedded etcd',
    ],
    [
      'a backend that nobody knows',
      ['muster: {k3s: {flannel_backend: vxlam}}'],
      '1.yaml:1:33 muster.k3s.flannel_backend: expected vxlan, wireguard-native or none',
    ],
    ...['muster: {k3s: {server_args: [', 'muster: {k3s: {agent_args: ['].map(
      (start): [string, string[], string] => [
        `an address of one machine for all: ${start}`,
        [`${start}--node-external-ip=192.0.2.7]}}`],
        `1.yaml:1:${start.length + 1} muster.k3s.${start.includes('server') ? 'server' : 'agent'}_args.0: \`--node-external-ip\` is a per-node setting, but these flags apply to every node`,
      ],
    ),
    [
      'an external address that is none',
      ['muster: {k3s: {external_ip: "192.0.2.7,x"}}'],
      '1.yaml:1:29 muster.k3s.external_ip: must be an IP address, or two separated by a comma',
    ],
    [
      'another name for the device of the overlay',
      ['muster: {overlay: {device: ov0}}'],
      '1.yaml:1:20 muster.overlay.device: is no longer supported: the interface is always named `muster0`, because k3s and the firewall rely on that name',
    ],
    ['not a map', ['- a'], '1.yaml:1:1 : the configuration must be a YAML map'],
    [
      'two documents',
      ['a: 1\n---\nb: 2'],
      '1.yaml:2:1 : the file contains several YAML documents (`---`); put each in its own file',
    ],
  ])('%s', (_, texts, expected) => {
    expect(errorsOf(...texts)).toContain(expected)
  })

  it('say by how much `tolerate` is too bold', () => {
    const { diagnostics } = read('muster: {bootstrap: {expect: 5, tolerate: 3}}')
    expect(diagnostics[0]).toMatchObject({
      path: 'muster.bootstrap.tolerate',
      suggestion: expect.stringContaining('`tolerate: 2`'),
    })
  })

  it('are all told at once, those of form and those of meaning', () => {
    const paths = read(
      'muster:\n  tokn: x\n  control_plane: many\n  bootstrap: {expect: 5, tolerate: 4}\n  peers: ["?"]\np2p: {role: boss}\n',
      'muster:\n  bootstrap: {voters: [short]}\n',
    ).diagnostics.map(({ path }) => path)
    expect(paths).toEqual([
      'muster.tokn',
      'muster.control_plane',
      'muster.bootstrap.tolerate',
      'muster.peers.0',
      'p2p.role',
      'muster.bootstrap.voters.0',
    ])
  })

  it.each([
    ['muster: {control_plan: 3}', 'Did you mean `control_plane`?'],
    ['muster: {controlPlane: 3}', 'Did you mean `control_plane`?'],
    ['control_plane: 3', 'Did you mean `muster.control_plane`?'],
    ['p2p: {rol: master}', 'Did you mean `role`?'],
    ['p2p: {role: mastr}', 'Did you mean `master`?'],
    ['k3s: {enabld: true}', 'Did you mean `enabled`?'],
    ['muster: {discovery: {mdns: yes}}', 'Use `true`.'],
    ['muster: {control_plane: "3"}', 'Remove the quotes: `3`.'],
    ['muster: {peers: 192.0.2.1}', 'Use a list: one line starting with `- ` per item.'],
    ['muster: {addresses: {ipv4: 10.9.0.1/16}}', 'Did you mean `10.9.0.0/16`?'],
    ['k3s: {args: [--flannel-backend=wireguard]}', 'Use `vxlan`, `wireguard-native` or `none`.'],
    ['k3s: {env: {K3S_LOG: x}}', 'Pass it as a flag in `k3s.args`.'],
    ['muster:\n  token:x\n', 'Put a space after the colon.'],
    ['muster:\n  token:x\n  zone: a\n', 'Put a space after the colon.'],
  ])('come with a suggestion: %s', (text, suggestion) => {
    expect(read(text).diagnostics.map((diagnostic) => diagnostic.suggestion)).toContain(suggestion)
  })
})

describe('input that means harm', () => {
  const many = (count: number, each: (index: number) => string): string =>
    Array.from({ length: count }, (_, i) => each(i)).join('')

  it.each([
    ['flow nesting', '['.repeat(200_000), 'nested too deeply'],
    ['block nesting', '- '.repeat(60), 'nested too deeply'],
    ['an alias of itself', 'a: &a {b: *a}', 'nested too deeply'],
    [
      'an alias bomb',
      `a0: &a0 [x]\n${many(24, (i) => `a${i + 1}: &a${i + 1} [*a${i}, *a${i}, *a${i}, *a${i}]\n`)}`,
      'too many values',
    ],
    ['a huge file', 'a'.repeat(1_048_577), 'too large'],
    ['many keys', many(60_000, (i) => `k${i}: 1\n`), 'too many values'],
    ['an unknown alias', 'a: *b', 'has no anchor'],
    ['a prototype', '__proto__: {muster: 1}', 'a key must be a plain string'],
  ])('%s is one error', (_, text, message) => {
    const { config, diagnostics } = read(text)
    expect(config).toBeUndefined()
    expect(diagnostics.map((diagnostic) => diagnostic.message).join('\n')).toContain(message)
    expect(diagnostics.length).toBeLessThan(5)
  })
})

describe('Kairos configurations', () => {
  it('the usual decentralized one reads without an error', () => {
    const { config, diagnostics } = read(`#cloud-config
hostname: node-{{ trunc 4 .MachineID }}
install: {device: auto, auto: true, reboot: true, partitions: {oem: {size: 512, fs: ext4}}}
users:
- name: admin
  passwd: admin
  groups: [admin]
  ssh_authorized_keys: ["github:somebody"]
p2p:
  network_token: b3RwOgogIA==
  network_id: kairos
  role: master
  disable_dht: true
  dns: true
  loglevel: warning
  minimum_nodes: 3
  vpn: {create: false, use: false, env: {DHCP: "true", MTU: 1200}}
  auto: {enabled: true, ha: {enabled: true, master_nodes: 2}}
k3s:
  enabled: true
  embedded_registry: true
  env: {A: 1}
  replace_args: true
  args:
  - --disable=traefik,servicelb
  - --tls-san a.example.org
  - --flannel-iface=eth0
  - --node-label
  - a=b
k3s-agent: {args: [--node-taint=x=y:NoSchedule]}
kubevip: {eip: 192.0.2.9, interface: eth0}
stages:
  initramfs:
  - name: set up
    commands: [echo hello]
    files: [{path: /a, content: b, permissions: 0600}]
  provider-kairos.bootstrap.before.master:
  - commands: [echo hello]
write_files: [{path: /etc/x, content: y}]
runcmd: [echo a, [echo, b]]
reset: {reboot: true, reset-oem: false}
`)
    expect(diagnostics.filter(({ severity }) => severity === 'error')).toEqual([])
    expect(config).toMatchObject({
      token: 'b3RwOgogIA==',
      hostname: 'node-{{ trunc 4 .MachineID }}',
      roles: ['control-plane'],
      bootstrap: { mode: 'expect', expect: 3 },
      discovery: { dht: false, mdns: true },
      logLevel: 'warn',
      k3s: { enabled: true, serverEnvironment: { A: '1' } },
      spec: {
        controlPlane: 3,
        k3s: {
          disable: ['servicelb', 'traefik'],
          tlsSan: ['192.0.2.9', 'a.example.org'],
          serverArgs: { 'embedded-registry': ['true'], 'node-label': ['a=b'] },
          agentArgs: { 'node-taint': ['x=y:NoSchedule'] },
        },
      },
    })
    expect(config?.spec.k3s.serverArgs).not.toHaveProperty('flannel-iface')
    expect(config?.machine.users).toHaveLength(1)
  })

  it.each([
    ['p2p: {dns: true}', []],
    [
      'p2p: {dns: false, dynamic_roles: false, network_id: kairos, vpn: {create: true, use: true}, auto: {enabled: true}}',
      [],
    ],
    ['p2p: {network_id: other}', []],
    ['p2p: {auto: {enabled: false}}', ['p2p.auto.enabled']],
    ['p2p: {minimum_nodes: 2}', ['p2p.minimum_nodes']],
    ['k3s: {env: {K3S_URL: x, K3S_LOG: y}}', ['k3s.env.K3S_URL', 'k3s.env.K3S_LOG']],
    ['k3s: {env: {HTTP_PROXY: x}}', []],
    ['muster: {k3s: {cluster_cidr: "10.42.0.0/16,fd42::/56", service_cidr: "10.43.0.0/16,fd43::/112"}}', []],
    ['k3s: {args: [--cluster-init]}', ['k3s.args.0']],
    ['kubevip: {eip: 192.0.2.1, version: v1}', ['kubevip.version']],
    ['runcmd: [a]\ninstall: {auto: true}', ['runcmd', 'install']],
    ['stages: {bot: []}', ['stages', 'stages.bot']],
    ['muster: {control_plane: 2}', ['muster.control_plane']],
    ['muster: {addresses: {ipv4: 8.0.0.0/16}}', ['muster.addresses.ipv4']],
  ])('what has no effect yet says so, once: %s', (text, paths) => {
    expect(warningsOf(text)).toEqual(paths)
  })

  it('a machine says of `upgrade` and `reset` that nobody acts on them, and what does', () => {
    const text = 'install: {auto: true}\nupgrade: {reboot: true}\nreset: {reset-oem: true}\n'
    const { diagnostics } = readConfig([{ path: 'a.yaml', text }], 'machine')
    expect(diagnostics).toMatchObject([
      { severity: 'warning', path: 'upgrade', line: 2, message: expect.stringContaining('`muster upgrade`') },
      {
        severity: 'warning',
        path: 'reset',
        line: 3,
        message: expect.stringContaining('`muster machine reset`'),
      },
    ])
  })

  it('variables that k3s itself reads are left out of its environment', () => {
    const { config } = read('k3s: {env: {K3S_URL: x, HTTP_PROXY: y}}\nk3s-agent: {env: {K3S_TOKEN: x, A: 1}}')
    expect(config?.k3s.serverEnvironment).toEqual({ HTTP_PROXY: 'y' })
    expect(config?.k3s.agentEnvironment).toEqual({ A: '1' })
  })

  it('one server, where high availability is switched off', () => {
    expect(read('p2p: {auto: {ha: {enabled: false}}}').config?.spec.controlPlane).toBe(1)
  })
})
