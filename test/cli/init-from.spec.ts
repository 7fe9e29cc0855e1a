// Proves that Kairos' files become a site folder that builds an ISO, that all losses are listed, and that Git gets no secret.
import { once } from 'node:events'
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parse } from 'yaml'
import { changeAppSecrets } from '../../src/client/folder/apps.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { knownBundles } from '../../src/client/kairos/known-bundles.ts'
import { readAppFile } from '../../src/config/app-file.ts'
import { openMedia } from '../../src/os/image/media.ts'
import { commandLineIn } from '../../src/os/model/uki.ts'
import { smallBase } from '../support/small-base.ts'
import { muster } from './fake-agent.ts'
import { withoutJoinDelay } from '../../src/config/index.ts'

let [directory, site] = ['', '']
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-from-'))
  site = join(directory, 'shop')
})
afterEach(() => rmSync(directory, { recursive: true }))

const read = (name: string): string => readFileSync(join(site, name), 'utf8')
const yaml = (name = 'site.yaml'): Record<string, unknown> => parse(read(name))
const inGit = (): string =>
  globSync('{site.shared.yaml,*.md,*.json,**/secrets.age,addons/**/*.yaml}', { cwd: site }).map(read).join('')
const login = 'users: [{name: ada, passwd: hush-password}]\n'
const bundles = (...names: string[]): string =>
  `bundles: [{targets: [${names.map((name) => `"run://registry.example/community-bundles:${name}_latest"`).join()}]}]\n`

function convert(
  files: Readonly<Record<string, string | Buffer>>,
  ...flags: string[]
): ReturnType<typeof muster> {
  const pathOf = (name: string): string => join(directory, `${name}.yaml`)
  for (const [name, text] of Object.entries(files)) writeFileSync(pathOf(name), text)
  return muster(['init', site, '--from', ...Object.keys(files).map(pathOf), '--machines', '3', ...flags])
}

const full = `${login}hostname: till
p2p: {network_token: hush-network, auto: {ha: {master_nodes: 4}}}
k3s: {enable: false, args: [--token, hush-k3s, "--cluster-init --disable traefik"], env: {K3S_TOKEN: hush-k3s, LEVEL: 1.10}}
install:
  image: registry.example/kairos:3
  force: true
  poweroff: true
  grub_options: {extra_cmdline: mitigations=off, default_menu_entry: Till}
stages:
  after-install-chroot: [{commands: [mkdir -p /scans]}, {name: Wipe, commands: [mkfs.xfs /dev/sdz]}]
  boot: [{files: [{path: /etc/motd, permissions: 0640, content: "Grüße: #1\\n"}]}]
# The old one was hush-comment
`

it.each([
  ['Linux', full],
  ['Windows', Buffer.from(`\uFEFF${full.replaceAll('\n', '\r\n')}`, 'utf16le')],
])('keeps what muster applies of a file from %s, and lists the rest', async (_, text) => {
  const { stderr } = await convert({ a: text })
  expect(yaml()).toEqual({
    ...parse(login),
    hostname: 'till-{{ trunc 4 .MachineID }}',
    muster: { token: expect.stringMatching(/^muster2-/), voucher: expect.any(String) },
    p2p: { auto: { ha: { master_nodes: 4 } } },
    k3s: { args: ['--disable traefik'], env: { LEVEL: 1.1 } },
    install: {
      auto: true,
      device: 'auto',
      poweroff: true,
      grub_options: { extra_cmdline: 'mitigations=off' },
      'extra-dirs-rootfs': ['/scans'],
    },
    stages: { boot: [{ files: [{ path: '/etc/motd', permissions: '0640', content: 'Grüße: #1\n' }] }] },
  })
  expect(read('site.yaml')).toContain('LEVEL: 1.10')
  expect(stderr).toContain(read('from-kairos.txt'))
  expect(stderr.split('Changed:')[0]?.match(/(?<=a\.yaml:)\d+: [^:]+/g)).toEqual([
    '1: YAML comments',
    '3: p2p.network_token',
    '4: k3s.args --token',
    '4: k3s.args --cluster-init',
    '4: k3s.env.K3S_TOKEN',
    '4: k3s.enabled',
    '6: install.image',
    '7: install.force',
    '9: install.grub_options.default_menu_entry',
    '11: stages.after-install-chroot.0',
    '11: stages.after-install-chroot.1 (Wipe)',
  ])
  expect(stderr).toMatch(/\(Wipe\).*for disks/)
  expect(stderr + inGit()).not.toContain('hush')
})

it('the folder builds an ISO with its kernel arguments, and other arguments need a new version', async () => {
  await convert({ a: full }, '--base', await smallBase(directory, { argumentBytes: 200 }))
  const run = async (...words: string[]): Promise<string> =>
    (await muster(words, { MUSTER_SITE: site })).stderr
  const iso = join(site, 'out/muster.iso')
  expect(await run('iso', '--kernel-arguments', 'quiet')).toContain('version 1.0.0,')
  expect(withoutJoinDelay(String(openMedia(iso).read('config.yaml')))).toContain(read('site.yaml'))
  expect(commandLineIn(openMedia(iso).read('installed.efi'))).toContain(' mitigations=off quiet ')
  writeFileSync(join(site, 'site.yaml'), read('site.yaml').replace('=off', '=auto'))
  expect(await run('image', 'inject', iso, '--out', join(directory, 'other.iso'))).toContain(
    'ERR_KERNEL_ARGUMENTS',
  )
  expect(await run('iso')).toContain('version 1.0.0-1')
})

it("merges a server and a worker, and keeps each one's disk and commands from the other", async () => {
  const manifest = 'write_files: [{path: /var/lib/rancher/k3s/server/manifests/a.yaml.skip, content: x}]\n'
  const files = {
    server: `${login}${manifest}timezone: UTC\nk3s: {enabled: true}\ninstall: {device: /dev/sda}\nruncmd: [echo both]`,
    worker: `${login}k3s-agent: {enabled: true, args: [--debug]}\ninstall: {device: /dev/sdb}\nruncmd: [echo both, wipefs -a /dev/sda]`,
    common: 'timezone: Europe/Oslo\nruncmd: [echo all]',
  }
  expect((await convert(files, '--erase', 'always')).stderr).toContain('could erase the wrong disk')
  expect((await convert(files)).stderr).toMatch(/server.yaml:3: timezone: .*common.yaml:1 sets another value/)
  expect(yaml()).toMatchObject({
    ...parse(login + manifest),
    runcmd: ['echo both', 'echo all'],
    install: { device: 'auto' },
    'k3s-agent': { args: ['--debug'] },
    muster: { control_plane: 1 },
  })
  expect(yaml('machine-server.yaml')).toEqual({ install: { device: '/dev/sda' } })
  expect(yaml('machine-worker.yaml')).toEqual({
    install: { device: '/dev/sdb' },
    runcmd: ['wipefs -a /dev/sda'],
    muster: { roles: ['worker'] },
  })
})

it('makes applications of known bundles, and keeps their secrets from Git', async () => {
  const { stderr } = await convert({
    a: `${login}${bundles(...knownBundles.keys(), 'other')}other: {size: 1}
metallb: {version: 0.20, address_pool: 192.0.2.64/28}
flux: {env: {GITLAB_TOKEN: hush-git}, gitlab: {owner: shop, repository: fleet, path: ./tills, personal: true}}
argocd: {values: {server: {replicas: 2, env: [{name: A, value: hush-env}]}, configs: {secret: {extra: {a.b: hush-value}}}}}`,
  })
  for (const name of knownBundles.keys()) {
    const { value } = readAppFile({ path: '', text: read(`addons/${name}/app.yaml`) })
    expect(value?.parts[0]?.values.every((file) => existsSync(join(site, 'addons', name, file)))).toBe(true)
    expect(stderr).toContain(`--app out/${name}-${value?.version}.app`)
  }
  expect(stderr.split('Changed:')[0]).toMatch(/other_latest: .*\n.*other: .*\n.*flux.gitlab.personal: /)
  expect(yaml('addons/metallb/app.yaml')).toHaveProperty('parts.0.version', '0.20')
  expect(read('addons/metallb/manifests/metallb.yaml')).toContain('- 192.0.2.64/28')
  expect(read('addons/flux/manifests/flux.yaml')).toMatch(/gitlab.com\/shop\/fleet.git.*path: .\/tills\n/s)
  expect(yaml('addons/argocd/values.yaml')['server']).toEqual({ replicas: 2 })
  expect(read('secrets/argocd.values.yaml')).toMatch(/hush-env.*hush-value/s)
  const secrets = await changeAppSecrets(
    new SiteFolder(site),
    'flux',
    (all) => all,
    () => undefined,
  )
  expect(secrets['flux-system']?.data['password']).toBe(btoa('hush-git'))
  expect(stderr + inGit()).not.toContain('hush')
})

it('takes the login out of the URL of a repository', async () => {
  await convert({ a: `${login}${bundles('flux')}flux: {git: {url: "https://ada:hush@git.example/fleet"}}` })
  expect(inGit()).toContain('url: https://git.example/fleet\n')
})

it('fetches a config_url once, and creates nothing if that fails', async () => {
  const asked: unknown[] = []
  await using server = createServer(({ url }, response) => {
    asked.push(url)
    response.writeHead(url === '/site' ? 200 : 404, { connection: 'close' }).end(login + pointer('site'))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const pointer = (path: string): string =>
    `config_url: http://127.0.0.1:${(server.address() as AddressInfo).port}/${path}`
  const { stderr } = await convert({ a: pointer('gone?signature') })
  expect([stderr.includes('ERR_CONFIG_URL'), stderr.includes('signature'), existsSync(site)]).toEqual([
    true,
    false,
    false,
  ])
  await convert({ a: pointer('site'), b: pointer('site') })
  expect(asked).toEqual(['/gone?signature', '/site'])
  expect(yaml()).toMatchObject(parse(login))
  expect(yaml()).not.toHaveProperty('config_url')
})

it.each([
  ['install: {no-format: true}', 'would erase'],
  ['install: {device: }', 'has no value'],
  ['k0s: {enabled: true}', 'k0s is not supported'],
  ['k3s: {args: [--datastore-endpoint=x]}', 'embedded etcd'],
  ['k3s: {env: {K3S_DATASTORE_ENDPOINT: x}}', 'embedded etcd'],
  ['hostnme: till', 'unknown key'],
  ['bundles: [{target: x}]', 'needs `targets`'],
  ['stages: {boot: [{if: "test ! -e /oem/done", commands: [mkfs.xfs /dev/sdz]}]}', 'at every boot'],
  ['sops: {mac: x}', 'encrypted with SOPS'],
  ['muster: {token: x}', 'belongs to a muster site'],
])('refuses %s at its line, and creates nothing', async (line, cause) => {
  const { code, stderr } = await convert({ a: `debug: true\n${login}${line}\n` })
  expect(stderr.match(/.*: error: .*/g)).toEqual([expect.stringMatching(`a.yaml:3:.*${cause}`)])
  expect([code, existsSync(site), stderr.includes('hush')]).toEqual([4, false, false])
})
