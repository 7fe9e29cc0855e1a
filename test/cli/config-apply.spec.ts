// Proves `muster config apply`: what is refused before anything is signed, what a dry run shows and hides, and that one order
// keeps what the other kind has brought.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { RolloutItem, RolloutResource } from '../../src/api/resources.ts'
import { newSecret, tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { rotated } from '../../src/core/token/key-schedule.ts'
import { formatToken } from '../../src/core/token/text.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { networkOf } from '../../src/os/site-config/later-token.ts'
import { digestOf } from '../../src/os/site-config/site-config.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import type { Installations } from '../../src/core/ports.ts'
import type { Ran } from './fake-agent.ts'
import { FakeSite, machine, release } from './fake-site.ts'

const { token } = newNetwork({ name: 'site' })
const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb0cGv6BSyAkyAt3LCqNzAzCFh2c6l+fGpC4PvQmB8N'
const textOf = (muster: string): string =>
  `#cloud-config\nmuster: {token: ${token}${muster}}\nk3s: {env: {GOFLAGS: http://first}}\nssh_authorized_keys: [${sshKey}]\n`
const before = textOf('')

let site: FakeSite
let file: string
let received: string
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  file = join(site.agent.directory, 'site.yaml')
  site.siteConfig = { text: before }
  site.spec = { networkId: networkOf(token)!, spec: defaultSpec }
  site.installations = { prepare }
  site.onOrder = ({ serial }) => ({ applied: serial, state: 'done', reason: 'Done', message: 'All have it.' })
})
afterEach(() => site.agent.close())

/** As a machine that has neither chunk. */
const prepare: Installations['prepare'] = async ({ config }, { fetch }) => {
  await fetch(config!.pieces)
  received = Buffer.from(await fetch(config!.id)).toString()
}

function apply(text: string, ...words: readonly string[]): Promise<Ran> {
  writeFileSync(file, text, { mode: 0o600 })
  return site.sign('config', 'apply', '--file', file, ...words)
}

it('brings the file to one machine, orders it for all, and keeps the image', async () => {
  site.change({ image: release, state: 'done' })
  const text = textOf(', log_level: debug')
  expect(await apply(text, '--max-unavailable', '2')).toMatchObject({
    code: 0,
    stderr: 'muster.log_level:\n  + debug\n',
  })
  expect(received).toBe(text)
  const order = { image: release, config: { id: digestOf(text), bytes: text.length }, pace: { workers: 2 } }
  expect(site.orders).toMatchObject([order])
  site.siteConfig = { text }
  // Again, as a loop over many sites does after an interruption.
  const again = await apply(text, '--max-unavailable', '2', '-o', 'json')
  expect(again).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^The rollout of configuration .* was already requested/),
  })
  expect(JSON.parse(again.stdout)).toMatchObject({ kind: 'Rollout', config: { id: digestOf(text) } })
  expect(site.orders).toHaveLength(1)
})

it.each([true, false])(
  'keeps the settings of an image that is being rolled out (paused: %s)',
  async (isPaused) => {
    const system = { version: '0.2.0', imageId: 'a1'.repeat(8), configId: '', roomBytes: 1 }
    const items = [
      machine('h1', { progress: 'ready', system }),
      machine('h2', { progress: 'left-out', system }),
    ]
    const pace = { ...rolloutOf({}).pace, window: { from: 120, until: 240 } }
    const settings = { image: release, isPaused, pace, without: [items[1]!.nodeId] }
    site.change({ ...settings, state: isPaused ? 'paused' : 'going', items })
    const { stderr } = await apply(`${before}# A comment.\n`, '--max-unavailable', '2')
    expect(site.orders).toMatchObject([{ ...settings, pace: { ...pace, workers: 2 } }])
    expect(stderr.includes('muster rollout resume')).toBe(isPaused)
    site.change({ state: 'halted', items: [machine('h1', { progress: 'refused', system }), items[1]!] })
    await apply(`${before}# A comment.\n`, '--max-unavailable', '2', '--no-wait')
    expect(site.orders).toHaveLength(1)
  },
)

describe('after the rollout of an image has ended', () => {
  const system = { ...machine('h1').system!, imageId: release.id.slice(0, 16) }
  const without = [machine('h2').nodeId]
  const channel = { reference: 'oci:a.example/os:1', key: 'a1'.repeat(32), intervalSeconds: 60, after: '' }
  const itemsWith = (second: Partial<RolloutItem>): readonly RolloutItem[] => [
    machine('h1', { system }),
    machine('h2', { progress: 'left-out', ...second }),
  ]
  beforeEach(() => site.change({ image: release, state: 'done', level: 5, without, items: itemsWith({}) }))

  it('a node that was left out does not get it, until it is included', async () => {
    expect((await apply(before)).stderr).toContain('h2 stays excluded')
    expect(await apply(before, '--include', 'h2', '--without', 'h2')).toMatchObject({ code: 2 })
    await apply(before, '--include', 'h2')
    expect(site.orders).toMatchObject([{ without }, { image: release, without: [] }])
  })

  it.each<[string, Partial<RolloutResource>, object]>([
    ['a node that has it takes part again', { items: itemsWith({ system }) }, { without: [] }],
    ['so does one that takes no images', { items: itemsWith({ system: null }) }, { without: [] }],
    ['a channel keeps its excluded nodes', { items: itemsWith({ system }), channel }, { without, channel }],
    [
      'a pause still protects an offline node',
      { items: itemsWith({ progress: 'off' }), without: [], isPaused: true },
      { isPaused: true },
    ],
  ])('%s', async (_, change, order) => {
    site.change(change)
    await apply(before, '--no-wait')
    expect(site.orders).toMatchObject([order])
  })

  it('the next image keeps its window, although no plan has applied its request yet', async () => {
    const pace = { ...rolloutOf({}).pace, window: { from: 120, until: 240 } }
    site.change({ serial: 4, pace, without: [], items: [machine('h1')] })
    await apply(before, '--no-wait')
    expect(site.orders).toMatchObject([{ pace }])
  })
})

it('prints the file with the current token, and warns of a rotated one in a file that it applies', async () => {
  site.token = token
  expect((await apply(before, '--dry-run')).stderr).not.toContain('was rotated')
  site.token = formatToken(rotated(tokenOf(token), newSecret(), tokenPrimitives), tokenPrimitives)
  expect((await apply(before, '--dry-run')).stderr).toContain('was rotated')
  expect((await site.agent.run('config', 'site')).stdout).toBe(before.replace(token, site.token))
})

it('does not order an image again that has failed', async () => {
  const system = { version: '0.2.0', imageId: 'a1'.repeat(8), configId: '', roomBytes: 1 }
  const items = [machine('h1'), machine('h2', { progress: 'refused', system })]
  site.change({ image: release, state: 'halted', items })
  expect(await apply(textOf(', log_level: debug'), '--no-wait')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('image 0.3.0 failed, and is dropped from the rollout'),
  })
  expect(site.orders).toMatchObject([{ image: null, config: { k3sVersion: '' } }])
})

it('does not wait for an image that a node of another architecture cannot run', async () => {
  site.change({ image: release, state: 'done', items: [machine('h1'), machine('h2', { arch: 'arm64' })] })
  expect((await apply(textOf(', log_level: debug'), '--no-wait')).stderr).toContain(
    'image 0.3.0 is for only one of the two architectures, and is dropped',
  )
  expect(site.orders).toMatchObject([{ image: null }])
})

it('stays for machines that come later when a roll-out is ended that everybody has', async () => {
  const config = { ...release, k3sVersion: '' }
  // Machines without an image do not say what they run.
  const items = [machine('h1', { system: null }), machine('h2', { progress: 'foreign' })]
  site.change({ config, items, state: 'done' })
  await site.sign('rollout', 'abort')
  site.change({ applied: 1, config })
  await site.sign('rollout', 'abort')
  expect(site.orders.map((order) => order.config)).toEqual([config, null])
})

it('prints the file that the machines have', async () => {
  expect(await site.agent.run('config', 'site')).toMatchObject({ code: 0, stdout: before })
})

it('shows what would change and who restarts, and no secret', async () => {
  site.change({ items: [machine('h1'), machine('h2', { system: null }), machine('h4')] })
  const text = textOf(', log_level: debug, control_plane: 5, k3s: {disable: [traefik]}').replace(
    'first',
    'second',
  )
  expect(await apply(text, '--dry-run', '--without', 'h4')).toEqual({
    code: 0,
    stderr: '',
    stdout: `KEY                    CURRENT    NEW
k3s.env.GOFLAGS        (hidden)   (hidden)
muster.control_plane   -          5
muster.k3s.disable     -          ["traefik"]
muster.log_level       -          debug

NODE   ROLE            ACTION
h1     control-plane   Reboot
h2     control-plane   Restart the agent (k3s keeps running)
h4     worker          Excluded

These cluster settings change immediately:
  controlPlane: 3 -> 5
  k3s.disable: [] -> ["traefik"]
`,
  })
  const idle = await apply(textOf(', control_plane: 5'), '--dry-run', '-o', 'json')
  const { items } = JSON.parse(idle.stdout) as { readonly items: readonly object[] }
  expect(items).toMatchObject(['h1', 'h2', 'h4'].map((name) => ({ name, consequence: 'nothing' })))
  expect(site.orders).toEqual([])
})

it('names what pauses during a reboot, and nothing if none is needed', async () => {
  site.volumes = [{ claim: 'shop/db', node: 'h2', state: 'available' }]
  const text = textOf(', log_level: debug')
  expect((await apply(text, '--dry-run')).stdout).toContain('shop pauses while h2 reboots.')
  site.change({ level: 6 })
  expect((await apply(text, '--dry-run')).stdout).not.toMatch(/reboot/i)
})

it('overwrites a setting that `spec set` has changed only with --force, and leaves one that the file omits', async () => {
  const set = { ...defaultSpec, controlPlane: 5, k3s: { ...defaultSpec.k3s, tlsSan: ['api.test'] } }
  site.spec = { ...site.spec, spec: set }
  const text = textOf(', control_plane: 3')
  site.siteConfig = { text }
  expect(await apply(text)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('muster.control_plane: 5'),
  })
  expect([site.spec.spec, site.orders]).toEqual([set, []])
  expect(await apply((await site.agent.run('config', 'site')).stdout)).toMatchObject({ code: 0 })
  expect(site.spec.spec).toEqual(set)
  expect(await apply(text, '--force', '--export', '-')).toMatchObject({ code: 2 })
  expect(await apply(text, '--force')).toMatchObject({ code: 0 })
  expect(site.spec.spec).toEqual({ ...set, controlPlane: 3 })
})

describe('before anything is sent or signed', () => {
  const other = newNetwork({ name: 'other' }).token
  it.each<readonly [string, string, string]>([
    ['with a mistake', textOf(', controlplane: 3'), 'ERR_CONFIG_INVALID'],
    ['of another network', before.replace(token, other), 'its token belongs to a different network'],
    ['without a token', 'muster: {log_level: debug}', 'it is not the file that all nodes share'],
    ['with a token in a file', 'muster: {token_file: /a}', 'do not have this muster.token_file'],
    [
      'with other addresses',
      textOf(', addresses: {ipv4: 10.99.0.0/16}'),
      'addresses.ipv4 was fixed to 10.144.0.0/16',
    ],
    [
      'with other networks',
      textOf(', k3s: {cluster_cidr: 10.99.0.0/16}'),
      'k3s.clusterCidr was fixed to 10.42.0.0/16',
    ],
    ['with the name of one machine', `hostname: h1\n${before}`, 'it changes hostname'],
    ['with the state elsewhere', textOf(', state_directory: /a'), 'nodes would lose their identity'],
    ['that is too large', `${before}#${'x'.repeat(300_000)}\n`, 'it is 300'],
  ])('a file %s is refused', async (_, text, reason) => {
    expect(await apply(text)).toMatchObject({ code: 4, stderr: expect.stringContaining(reason) })
    expect(site.agent.requests.filter(({ method }) => method === 'POST')).toEqual([])
  })

  it('so is any file for a site below level 5, and a command without a key', async () => {
    site.change({ level: 4 })
    const text = textOf(', log_level: debug')
    expect(await apply(text)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_SITE_LEVEL'),
    })
    expect(await site.agent.run('config', 'apply', '--file', file)).toMatchObject({ code: 2 })
    expect(await site.agent.run('config', 'apply')).toMatchObject({ code: 2 })
  })
})

it('exports over no file but an earlier request', async () => {
  const text = textOf(', log_level: debug')
  expect(await apply(text, '--export', file)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('a file of its own'),
  })
  expect([readFileSync(file, 'utf8'), site.orders]).toEqual([text, []])
})
