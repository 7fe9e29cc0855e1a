// Proves when `muster machine reset` requests the reset of a machine in a cluster: after a certified goodbye, or by force. If
// there is no reset, it takes the goodbye back.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { newSecret, tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { rotated } from '../../src/core/token/key-schedule.ts'
import { formatToken } from '../../src/core/token/text.ts'
import { guardReset, performReset } from '../../src/os/install/reset.ts'
import { createInstaller } from '../../src/os/wiring/installer.ts'
import { configPaths } from '../../src/os/model/layout.ts'
import { DirectoryMachine } from '../os/boot/directory-machine.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { type Answer, FakeAgent, muster } from './fake-agent.ts'

const accepted = { accepted: true, reason: 'Leaving', message: 'the voters retire this node' }
const departed = (status: 'true' | 'false'): object =>
  statusFixture({
    conditions: [{ type: 'Departed', status, reason: '', message: '', hint: '', since: 0 }],
  })

let agent: FakeAgent
let machine: DirectoryMachine
beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  machine = new DirectoryMachine()
  machine.file('/config/state/a.state', 'key and votes')
})
afterEach(async () => {
  machine.remove()
  await agent.close()
})

const ordered = (): unknown => {
  const path = join(machine.root, 'config/reset.json')
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as unknown) : undefined
}
const words = (...more: readonly string[]): readonly string[] => [
  'machine',
  'reset',
  '--root',
  machine.root,
  ...more,
]

describe('a worker', () => {
  it('is made another machine after it has left', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
    expect(await agent.run(...words('--level', 'factory'))).toMatchObject({ code: 0 })
    expect(ordered()).toEqual({ format: 1, level: 'factory', left: true, volumes: [] })
  })

  it('keeps the current token, which only its state had', async () => {
    const { token: first } = newNetwork({ name: 'site' })
    const token = formatToken(rotated(tokenOf(first), newSecret(), tokenPrimitives), tokenPrimitives)
    const path = `/config/${configPaths.cloudConfig}/20_medium.yaml`
    machine.file(path, `#cloud-config\nmuster: { token: ${first} }\n`)
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
    machine.file('/config/state/token.json', JSON.stringify({ from: first, to: token }))
    expect(await agent.run(...words('--level', 'factory'))).toMatchObject({ code: 0 })
    expect(readFileSync(join(machine.root, path), 'utf8')).toBe(
      `#cloud-config\nmuster: { token: ${token} }\n`,
    )
  })

  it('is not reset if a person at a terminal cancels in time', async () => {
    const run = (signal: AbortSignal | undefined, ...more: string[]) =>
      muster(words('--level', 'data', ...more), { MUSTER_SOCKET: agent.socket }, { isTTY: true }, signal)
    expect(await run(AbortSignal.timeout(500))).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('Ctrl-C'),
    })
    expect(ordered()).toBeUndefined()
    expect(await run(undefined, '--yes')).toMatchObject({
      code: 0,
      stderr: expect.not.stringContaining('Ctrl-C'),
    })
  })

  it('leaves the cluster also before its disk is erased', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
    expect(await agent.run(...words('--level', 'erase'))).toMatchObject({ code: 0 })
    expect(ordered()).toEqual({ format: 1, level: 'erase', left: true, volumes: [] })
  })

  it('is not reset when its goodbye is not certified in time, unless by force', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('false') })
    const late = words('--level', 'factory', '--timeout', '1ms')
    expect(await agent.run(...late)).toMatchObject({ code: 3 })
    expect(ordered()).toBeUndefined()
    expect(await agent.run(...late, '--force')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('this node did not leave the cluster'),
    })
    expect(ordered()).toEqual({ format: 1, level: 'factory', left: false, volumes: [] })
  })

  it('is not reset where no agent can be asked, unless by force or nobody knows it', async () => {
    const alone = { MUSTER_SOCKET: join(machine.root, 'no.sock') }
    expect(await muster(words('--level', 'factory'), alone)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_RESET_NOT_LEFT'),
    })
    expect(ordered()).toBeUndefined()
    expect(await muster(words('--level', 'data'), alone)).toMatchObject({ code: 0 })
    expect(await muster(words('--level', 'factory', '--force'), alone)).toMatchObject({ code: 0 })
    expect(ordered()).toMatchObject({ level: 'factory', left: false })
    const fresh = new DirectoryMachine()
    expect(
      await muster(['machine', 'reset', '--level', 'factory', '--root', fresh.root], alone),
    ).toMatchObject({
      code: 0,
    })
    fresh.remove()
  })

  it('is not reset by a command that is ended while it waits, not even by force', async () => {
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('false') })
    const environment = { MUSTER_SOCKET: agent.socket }
    const ended = AbortSignal.timeout(200)
    expect(await muster(words('--level', 'factory', '--force'), environment, '', ended)).toMatchObject({
      code: 1,
    })
    expect(ordered()).toBeUndefined()
  })
})

describe('a reset that does not come about', () => {
  const leave = { cancel: false, drainMs: 300_000 }
  const staying = { accepted: true, reason: 'Staying', message: 'this node stays' }
  const unwilling = { status: 500, body: 'the disk is full' }
  const late = (): readonly string[] => words('--level', 'factory', '--timeout', '1ms')
  const goodbyes = (): readonly unknown[] =>
    agent.requests.filter(({ url }) => url === '/v1/leave').map(({ body }) => JSON.parse(body) as unknown)

  /** An agent that gives these answers to a goodbye and to what takes it back. */
  const answerInTurn = (status: () => object, ...answers: readonly Answer[]): void =>
    agent.answer({
      get '/v1/status'() {
        return status()
      },
      get '/v1/leave'() {
        return answers[goodbyes().length - 1] ?? {}
      },
    })

  it('takes back its goodbye when that is not certified in time', async () => {
    answerInTurn(statusFixture, accepted, staying)
    expect(await agent.run(...late())).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('the leave request is cancelled: this node stays\n'),
    })
    expect(goodbyes()).toEqual([leave, { cancel: true }])
    expect(ordered()).toBeUndefined()
  })

  it('takes it back when the command is ended, even with --force', async () => {
    const ended = new AbortController()
    const endWhenLeaving = (): object => {
      if (goodbyes().length > 0) ended.abort()
      return statusFixture()
    }
    answerInTurn(endWhenLeaving, accepted, staying)
    const environment = { MUSTER_SOCKET: agent.socket }
    const ran = await muster(words('--level', 'factory', '--force'), environment, '', ended.signal)
    expect(ran).toMatchObject({ code: 1, stderr: expect.stringContaining('the leave request is cancelled') })
    expect(goodbyes()).toEqual([leave, { cancel: true }])
    expect(ordered()).toBeUndefined()
  })

  it('says so where that fails, and names the command', async () => {
    answerInTurn(statusFixture, accepted, unwilling)
    const { stderr } = await agent.run(...late())
    expect(stderr).toMatch(
      /could not be cancelled, and this node is still leaving.*\n.*`muster node leave --cancel`/,
    )
  })

  it('leaves alone a goodbye that was said before, and one that was refused', async () => {
    answerInTurn(() => departed('false'), accepted)
    expect(await agent.run(...late())).toMatchObject({ code: 3 })
    expect(goodbyes()).toEqual([leave])
    const refused = { code: 'ERR_ORDER_REFUSED', message: 'no other machine', hint: '', exitCode: 1 }
    answerInTurn(statusFixture, accepted, { status: 409, body: refused })
    expect(await agent.run(...late())).toMatchObject({ code: 1 })
    expect(goodbyes()).toEqual([leave, leave])
  })
})

describe('before a restart', () => {
  const drains = (): readonly unknown[] =>
    agent.requests.filter(({ url }) => url === '/v1/drain').map(({ body }) => JSON.parse(body) as unknown)
  const soft = (...more: readonly string[]): readonly string[] =>
    words('--level', 'soft', '--reboot', ...more)

  it('the node is drained, unless somebody is in a hurry', async () => {
    agent.answer({ '/v1/drain': () => ({ over: drains().length > 1, message: 'the pods' }) })
    expect(await agent.run(...soft())).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/\nthe pods\n$/),
    })
    const asked = { cancel: false, drainMs: 300_000 }
    expect(drains()).toEqual([asked, asked])
    expect(await agent.run(...soft('--no-drain'))).toMatchObject({ code: 0 })
    expect(drains()).toHaveLength(2)
  })

  it('an interrupted drain is taken back, and the machine does not restart', async () => {
    const ended = new AbortController()
    const drain = (): object => {
      ended.abort()
      return { over: false, message: 'the pods' }
    }
    agent.answer({ '/v1/drain': drain })
    expect(await muster(soft(), { MUSTER_SOCKET: agent.socket }, '', ended.signal)).toMatchObject({ code: 1 })
    expect(drains().at(-1)).toEqual({ cancel: true, drainMs: 0 })
  })

  it('an agent that does not answer keeps nobody from the restart', async () => {
    const alone = { MUSTER_SOCKET: join(machine.root, 'no.sock') }
    expect(await muster(soft(), alone)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('Could not drain this node'),
    })
  })
})

describe('the data of volumes', () => {
  const name = `pvc-${'a'.repeat(36)}_shop_db`
  const path = `/var/lib/rancher/k3s/storage/${name}`
  const catalog = JSON.stringify({
    text: JSON.stringify({ claim: 'shop/db', snapshots: [{ kind: 'scheduled' }] }),
  })

  it('keeps the node in the cluster for each claim that is not given up, unless that ends with its pod', async () => {
    const items = [
      ['shop/db', 'movable'],
      ['shop/log', 'movable'],
      ['shop/tmp', 'ephemeral'],
    ].map(([claim, state]) => ({ claim, state, path, kind: 'volume' }))
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true'), '/v1/volumes/holdings': { items } })
    const { stderr } = await agent.run(...words('--level', 'data', '--accept-loss', 'shop/log'))
    expect(JSON.parse(agent.requests.find(({ url }) => url === '/v1/leave')!.body)).toMatchObject({
      unlessStranded: true,
      acceptLoss: ['shop/log'],
    })
    expect(stderr).toContain(': the volume shop/db.')
  })

  it.each([[[]], [['--force']]])('asks for more time if it is still moving: %j', async (flags) => {
    agent.answer({
      '/v1/leave': { reason: 'Draining', message: 'copying shop/db', isMoving: true },
      '/v1/status': statusFixture(),
      '/v1/volumes/holdings': { items: [{ claim: 'shop/db', state: 'movable', path, kind: 'volume' }] },
    })
    const { code, stderr } = await agent.run(...words('--level', 'data', '--timeout', '1ms', ...flags))
    expect([code, ordered(), stderr]).toEqual([1, undefined, expect.stringContaining('longer `--timeout`')])
    expect(stderr).not.toContain('--accept-loss')
    expect(JSON.parse(agent.requests.at(-1)!.body)).toEqual({ cancel: true })
  })

  it.each([
    ['data', async () => (await performReset(createInstaller(), machine.root, '/dev/x')).notes[0]],
    ['erase', () => guardReset(machine.root)],
  ])('cancels the level %s if it is newer than the command', async (level, check) => {
    machine.file(`${path}/rows`, '')
    agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
    await agent.run(...words('--level', level, '--accept-loss', 'shop/db'))
    expect(await guardReset(machine.root)).toBeUndefined()
    // The initrd would look for a data disk.
    expect(JSON.stringify(ordered())).not.toMatch(/[0-9a-f-]{36}/)
    machine.file(`${path}2/rows`, '')
    expect([await check(), ordered()]).toEqual([expect.stringContaining('new data of shop/db2:'), undefined])
  })

  it.each([
    ['data', '/persist/db,/var/lib/rook'],
    ['factory', '/persist/db,/srv/bound,/var/lib/rook'],
  ])(
    'includes the hostPaths that the level %s erases, also after their pod has ended',
    async (level, names) => {
      const filled = [
        '/persist/db',
        '/srv/bound',
        '/var/lib/rook',
        '/srv/memory',
        '/var/lib/kubelet/pods',
        '/var/log/pods',
        '/',
        '/persist/ro',
      ]
      for (const one of [...filled, '/persist/binds/srv/bound']) machine.file(`${one}/rows`, '')
      machine.file('/var/openebs/lost+found/1', '')
      const mounts = [...filled, '/var/openebs'].map((source) => ({
        type: 'bind',
        source,
        options: ['rbind', source.endsWith('/ro') ? 'ro' : 'rw'],
      }))
      machine.file(
        '/run/k3s/containerd/io.containerd.runtime.v2.task/k8s.io/1/config.json',
        JSON.stringify({ mounts }),
      )
      await guardReset(machine.root)
      rmSync(join(machine.root, 'run/k3s'), { recursive: true })
      agent.answer({ '/v1/leave': accepted, '/v1/status': departed('true') })
      expect((await agent.run(...words('--level', level))).stderr).toContain(`--accept-loss ${names}\``)
      expect(await agent.run(...words('--level', level, '--accept-loss', names))).toMatchObject({ code: 0 })
    },
  )

  it('includes a hostPath below a system directory if it persists, but not the state of the system', async () => {
    const data = ['/etc/db', '/var/lib/kubelet/db', '/var/lib/rancher/db', '/var/log/pods/db']
    const rest = [
      '/etc/memory',
      '/var/lib/kubelet',
      '/var/lib/kubelet/plugins/x',
      '/var/log',
      '/var/log/pods',
    ]
    for (const one of [...data, ...rest, '/persist/binds/etc/db', '/var/lib/rancher/k3s/agent'])
      machine.file(`${one}/rows`, '')
    machine.file('/var/lib/rancher/k3s/muster-starts', '')
    await guardReset(machine.root, data.with(2, '/var/lib'))
    await guardReset(machine.root, rest)
    expect((await agent.run(...words('--level', 'factory'))).stderr).toContain(
      `--accept-loss ${data.join()}\``,
    )
  })

  it.each([
    ['the volume', `${path}/rows`],
    ['the volume', '/var/openebs/db/rows'],
    ['the set-aside data of', `/var/lib/rancher/k3s/storage/.muster/aside/${name}/rows`],
    ['the backups of', `/var/lib/rancher/muster/volumes/${'a'.repeat(32)}/catalog.json`],
  ])('is erased only by name, also without an agent: %s shop/db', async (what, file) => {
    const run = (claim: string) =>
      muster(words('--level', 'data', '--force', '--accept-loss', claim), {
        MUSTER_SOCKET: join(machine.root, 'no.sock'),
      })
    machine.file(
      '/config/state/volumes.json',
      JSON.stringify([{ claim: 'shop/db', path: '/var/openebs/db' }]),
    )
    machine.file(file, catalog)
    expect([await run('shop/d'), ordered()]).toMatchObject([
      { code: 1, stderr: expect.stringContaining(`: ${what} shop/db.`) },
      undefined,
    ])
    expect([await run('shop/log,shop/db'), ordered()]).toMatchObject([{ code: 0 }, { level: 'data' }])
  })
})
