// Proves what keepalived gets to do: its configuration, its service, and the file that lets it hold the address only
// while the API answers. The check runs in a real shell. That the address moves is proved in test/lab.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { NetworkInterfaceInfo } from 'node:os'
import * as os from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createApiAddress } from '../../../src/adapters/virtual-ip/api-address.ts'
import { keepalivedConfig } from '../../../src/adapters/virtual-ip/keepalived-config.ts'
import { deviceFor } from '../../../src/adapters/virtual-ip/device.ts'
import type { ApiAddress, RunProgram, ServiceUnit } from '../../../src/core/ports.ts'

vi.mock('node:os', async (original) => ({ ...(await original<typeof os>()), networkInterfaces: vi.fn() }))

vi.mock('node:timers/promises', () => ({ setTimeout: async () => undefined }))

const link = (cidr: string): NetworkInterfaceInfo =>
  ({ address: cidr.split('/')[0], cidr, internal: false }) as NetworkInterfaceInfo

let directory = ''
let links: Record<string, NetworkInterfaceInfo[]> = {}
let started: ServiceUnit[] = []
let stopped = 0
let serviceState: 'absent' | 'running' | 'failed' = 'absent'
let isApiReady = true
let isOurApi = true
let vrrpSenders = ''
let ran: string[] = []
let neighbours: object[] = []

beforeEach(() => {
  directory = mkdtempSync(join(os.tmpdir(), 'muster-api-address-'))
  // The agent looks for keepalived there.
  writeFileSync(join(directory, 'keepalived'), '', { mode: 0o755 })
  vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`)
  links = { lo: [link('127.0.0.1/8')], eth0: [link('192.0.2.1/24'), link('2001:db8::1/64')] }
  vi.mocked(os.networkInterfaces).mockImplementation(() => links)
  started = []
  stopped = 0
  serviceState = 'absent'
  isApiReady = true
  isOurApi = true
  vrrpSenders = ''
  ran = []
  neighbours = []
})

afterEach(() => {
  vi.unstubAllEnvs()
  vi.useRealTimers()
  rmSync(directory, { recursive: true, force: true })
})

const exec: RunProgram = async (argv) => {
  if (argv[0] === 'nft') return { exitCode: 0, stdout: vrrpSenders, stderr: '' }
  ran.push(argv.join(' '))
  return { exitCode: 0, stdout: JSON.stringify(neighbours), stderr: '' }
}

function create(
  init: { address?: string; bits?: number; device?: string; vrrpId?: number } = {},
): ApiAddress {
  const services = {
    start: async (unit: ServiceUnit) => {
      started.push(unit)
      serviceState = 'running'
    },
    stop: async () => void (stopped += 1),
    state: async (name: string) => ({ name, state: serviceState, pid: undefined, restarts: 0, detail: '' }),
  }
  const components = { services, exec, isApiReady: async () => isApiReady, answersAt: async () => isOurApi }
  return createApiAddress(components, {
    address: '192.0.2.10',
    bits: undefined,
    device: undefined,
    ...init,
    directory: join(directory, 'run'),
  })
}

/** Whether keepalived's own check lets this machine hold the address. */
function mayHold(): boolean {
  try {
    execFileSync('/bin/sh', [join(directory, 'run/check')])
    return true
  } catch {
    return false
  }
}

describe('a server', () => {
  it('may hold the address only while its API answers and its agent lives', async () => {
    const address = create()
    expect(await address.takePart()).toBeUndefined()
    expect(started).toMatchObject([{ name: 'muster-api-address', environment: {} }])
    expect(mayHold()).toBe(true)
    // What an agent that died leaves behind is over soon.
    const limit = Number(readFileSync(join(directory, 'run/until'), 'utf8'))
    expect(limit - os.uptime()).toBeGreaterThan(5)
    expect(limit - os.uptime()).toBeLessThan(15)

    isApiReady = false
    await address.takePart()
    const shorter = Number(readFileSync(join(directory, 'run/until'), 'utf8'))
    expect(shorter).toBe(limit - 7)
    expect(started).toHaveLength(1)
  })

  it('whose API never answered may not hold it', async () => {
    isApiReady = false
    await create().takePart()
    expect(mayHold()).toBe(false)
  })

  it('may not hold it while a device outside the cluster has it', async () => {
    vi.useFakeTimers({ toFake: ['performance'] })
    neighbours = [{ dst: '192.0.2.10', dev: 'eth0', lladdr: '02:00:00:00:00:fe' }]
    isOurApi = false
    const address = create()
    const message = expect.stringContaining('02:00:00:00:00:fe on eth0')
    expect(await address.takePart()).toMatchObject({ reason: 'AddressInUse', message })
    expect(mayHold()).toBe(false)
    neighbours = []
    vi.advanceTimersByTime(10_000)
    await vi.waitFor(async () => expect(await address.takePart()).toBeUndefined())
    expect(mayHold()).toBe(true)
  })

  it('uses the VRRP id that is set, and reports another group with that id', async () => {
    vrrpSenders = 'elements = { 192.0.2.254 timeout 10m expires 9m59s }'
    const message = expect.stringContaining('(192.0.2.254) uses id 77')
    expect(await create({ vrrpId: 77 }).takePart()).toMatchObject({ reason: 'VrrpIdInUse', message })
    expect(readFileSync(join(directory, 'run/keepalived.conf'), 'utf8')).toContain('virtual_router_id 77\n')
    expect(mayHold()).toBe(true)
  })

  it('starts keepalived anew when the address belongs to another network interface', async () => {
    const address = create()
    await address.takePart()
    links = { eth1: links['eth0']! }
    await address.takePart()
    const [first, second] = started.map(({ command }) => command.join(' '))
    expect(second).not.toBe(first)
    expect(readFileSync(join(directory, 'run/keepalived.conf'), 'utf8')).toContain('interface eth1')
  })

  it('keeps keepalived while its link is down', async () => {
    const address = create()
    await address.takePart()
    links = {}
    expect(await address.takePart()).toBeUndefined()
    expect(started).toHaveLength(1)
  })

  it('never hands its own address to a keepalived that ran for another', async () => {
    await create().takePart()
    expect(await create({ address: '192.0.2.1', bits: 24, device: 'eth0' }).takePart()).toMatchObject({
      reason: 'AddressTaken',
    })
    expect(started).toHaveLength(1)
  })

  it('reports a keepalived that exits', async () => {
    serviceState = 'failed'
    expect(await create().takePart()).toMatchObject({ reason: 'KeepalivedFailed' })
  })

  it('says why it cannot hold the address', async () => {
    expect(await create({ address: '198.51.100.1' }).takePart()).toMatchObject({ reason: 'NoInterface' })
    expect(await create({ device: 'eth7' }).takePart()).toMatchObject({ reason: 'NoInterface' })
    expect(await create({ address: '192.0.2.1' }).takePart()).toMatchObject({ reason: 'AddressTaken' })
    expect(started).toEqual([])
  })
})

describe('a machine that is no server any more', () => {
  it('gives the address away at once, also after a crash of the agent', async () => {
    await create().takePart()
    const restarted = create()
    await restarted.giveAway()
    await restarted.giveAway()
    expect(mayHold()).toBe(false)
    expect(stopped).toBe(1)
  })

  it('takes from its link what a killed keepalived left there, and nothing else', async () => {
    await create().takePart()
    ran.length = 0
    serviceState = 'absent'
    links['eth0']!.push(link('192.0.2.10/32'))
    await create().giveAway()
    expect(ran).toEqual([])
    serviceState = 'running'
    await create().giveAway()
    expect(ran).toEqual(['ip addr del 192.0.2.10/32 dev eth0'])
  })

  it('that never was one touches nothing', async () => {
    await create().giveAway()
    expect([stopped, existsSync(join(directory, 'run'))]).toEqual([0, false])
  })
})

it('who holds the address is seen by the addresses with the same link-layer address', async () => {
  neighbours = [
    { dst: '192.0.2.10', dev: 'eth0', lladdr: '02:00:00:00:00:02' },
    { dst: '192.0.2.2', dev: 'eth0', lladdr: '02:00:00:00:00:02' },
    { dst: '192.0.2.3', dev: 'eth0', lladdr: '02:00:00:00:00:03' },
    { dst: '192.0.2.4', dev: 'eth0' },
  ]
  expect(await create().find()).toEqual({ kind: 'elsewhere', neighbours: ['192.0.2.2'] })
  links['eth0']!.push(link('192.0.2.10/32'))
  expect(await create().find()).toEqual({ kind: 'here' })
})

it('the address belongs to the smallest network around it, never to one of the cluster', () => {
  const networks = {
    muster0: [link('192.0.2.9/28')],
    cni0: [link('192.0.2.9/28')],
    eth0: [link('192.0.2.1/24')],
    eth1: [link('192.0.2.1/26')],
    eth2: [link('192.0.2.10/32')],
  }
  expect(deviceFor('192.0.2.10', networks)).toBe('eth1')
  expect(deviceFor('198.51.100.1', networks)).toBeUndefined()
})

describe('the configuration', () => {
  const wishes = { address: '192.0.2.10', bits: undefined, device: 'eth0', check: '/bin/sh x' }
  const text = (more: object): string => keepalivedConfig({ ...wishes, ...more })

  it('gives the address alone, without a network', () => {
    expect(text({})).toContain('192.0.2.10/32 dev eth0\n')
    expect(text({ bits: 24 })).toContain('192.0.2.10/24 dev eth0\n')
    expect(text({ address: 'fd12::10' })).toContain('fd12::10/128 dev eth0\n')
  })

  it('never lets an IPv6 address with a network be the source of connections', () => {
    expect(text({ address: 'fd12::10', bits: 64 })).toContain('fd12::10/64 dev eth0 preferred_lft 0\n')
  })

  it('has another group for each address of a small network', () => {
    const groups = Array.from({ length: 254 }, (_, index) => {
      const group = /virtual_router_id (\d+)/.exec(text({ address: `192.0.2.${index + 1}` }))?.[1]
      return Number(group)
    })
    expect(new Set(groups).size).toBe(254)
    expect([Math.min(...groups) >= 1, Math.max(...groups) <= 255]).toEqual([true, true])
  })
})
