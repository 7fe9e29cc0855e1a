// Proves with plain sockets that the routers of a lab with places do what their kinds say, and that their faults bite.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, it } from 'vitest'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { parsePartition } from '../../src/lab/network-faults.ts'
import { layoutOf, planPlaces } from '../../src/lab/places.ts'
import { isAlive } from '../../src/lab/processes.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const probe = [process.execPath, fileURLToPath(new URL('fixtures/network-probe.ts', import.meta.url))]
const server = '198.51.100.201'

describe('a layout', () => {
  it('leaves one host reachable, unless a relay is', () => {
    const kinds = (...args: Parameters<typeof layoutOf>): string[] =>
      layoutOf(...args).map(({ kind }) => kind)
    expect(kinds('no-udp', 3)).toEqual(['public', 'no-udp', 'no-udp'])
    expect(kinds('nat', 2, true)).toEqual(['nat', 'nat'])
    expect(kinds('cloud', 2)).toEqual(['cloud', 'cloud'])
  })

  it('is refused if two machines have one name', () => {
    expect(() => planPlaces([{ kind: 'nat', extras: ['h1'] }])).toThrow('two machines are named h1')
  })
})

describe.skipIf(isSkipped)(`a lab with places${skipNote}`, () => {
  let lab: Lab

  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'muster-places-'))
    const dismiss = reapAfterThisProcess(directory)
    process.env['MUSTER_LAB_DIRECTORY'] = directory
    lab = await createLab({
      k3s: '',
      program: ['sh', '-c', 'sleep 600; exit'],
      startAgents: false,
      places: [
        { name: 'home', kind: 'nat', hosts: 2, lan: '192.168.0' },
        { name: 'shop', kind: 'strict-nat', lan: '192.168.0' },
        { name: 'mobile', kind: 'symmetric-nat' },
        { name: 'cloud', kind: 'cloud' },
        { name: 'office', kind: 'forwarded' },
        { name: 'hotel', kind: 'no-udp' },
        { name: 'bank', kind: 'proxy-only' },
        { name: 'hoster', kind: 'public', hosts: 0, extras: ['server'] },
      ],
    })
    await serve('server', 443, 7001, 7003)
    return async () => {
      if (labHome.names().length > 0) await lab.down()
      dismiss()
      rmSync(directory, { recursive: true, force: true })
    }
  })

  it('keeps the port behind NAT, and picks one for each destination behind symmetric NAT', async () => {
    const twice = (host: string): Promise<string[]> => ask(host, `udp 5000 ${server}:443 ${server}:7001`)
    const [home, shop, mobile] = await Promise.all(['h1', 'h3', 'h4'].map(twice))
    expect(home).toEqual(['203.0.113.1:5000', '203.0.113.1:5000'])
    expect(shop).toEqual(['203.0.113.2:5000', '203.0.113.2:5000'])
    expect(mobile).toEqual([1, 2].map(() => expect.stringMatching(/^203\.0\.113\.3:/)))
    // Two random ports are the same once in 64 000 runs; three are not.
    expect(new Set([...mobile!, ...(await ask('h4', `udp 5000 ${server}:7003`))]).size).toBeGreaterThan(1)
    expect([lab.locate('h1').address, lab.locate('h3').address]).toEqual(['192.168.0.2', '192.168.0.2'])
  })

  it('spoils a port for a packet that comes early, unless the router drops it or its TTL ends on the way', async () => {
    const listener = await serve('server', 7002)
    await listener.stop()
    expect(listener.isRunning).toBe(false)
    await silent('server', 'udp 7002 203.0.113.1:5001 203.0.113.2:5001')
    await ask('h5', 'punch 7002 203.0.113.1:5002')
    await Promise.all([serve('server', 7002), serve('h5', 7002)])
    expect(await ask('h1', `udp 5001 ${server}:7002`)).toEqual([expect.stringMatching(/\.1:(?!5001$)/)])
    expect(await ask('h3', `udp 5001 ${server}:7002`)).toEqual(['203.0.113.2:5001'])
    expect(await ask('h1', 'udp 5002 198.51.100.5:7002')).toEqual(['203.0.113.1:5002'])
  })

  it('lets in what 1:1 NAT and forwarded ports let in, and nothing else', async () => {
    await Promise.all([serve('h1', 4711), serve('h5', 4711), serve('h6', 4710, 4711, 7003)])
    expect(await ask('h5', `udp 5000 ${server}:443`)).toEqual(['198.51.100.5:5000'])
    expect(await ask('server', 'udp 5003 198.51.100.5:4711 203.0.113.5:4711')).toEqual([
      `${server}:5003`,
      `${server}:5003`,
    ])
    expect(await ask('server', 'tcp 203.0.113.5:4710 203.0.113.5:4711')).not.toContain('-')
    await silent('server', 'tcp 203.0.113.5:7003 203.0.113.1:4711 192.168.0.2:4711')
    expect(await ask('h2', 'udp 5003 192.168.0.2:4711')).toEqual(['192.168.0.3:5003'])
  })

  it('passes only TCP without UDP, and only port 443 through the proxy', async () => {
    await Promise.all([
      silent('h7', `udp 5000 ${server}:443`),
      silent('h8', `udp 5000 ${server}:443`),
      silent('h8', `tcp ${server}:443`),
    ])
    expect(await ask('h7', `tcp ${server}:7001`)).toEqual([expect.stringMatching(/^203\.0\.113\.6:/)])
    expect(await ask('h8', `proxied ${server}:443 ${server}:7001`)).toEqual([
      expect.stringMatching(/^203\.0\.113\.7:/),
      '403',
    ])
  })

  it('forgets mappings, and changes its address', async () => {
    const seen = async (): Promise<string | undefined> => (await ask('h3', `udp 5000 ${server}:443`))[0]
    expect(await seen()).toBe('203.0.113.2:5000')
    await lab.forgetMappings('shop')
    expect(await seen()).toMatch(/^203\.0\.113\.2:11\d{3}$/)
    expect(await lab.changeAddress('shop')).toBe('203.0.113.201')
    expect(await seen()).toMatch(/^203\.0\.113\.201:/)
    expect(lab.locate('h3').publicAddress).toBe('203.0.113.201')
  })

  it('delays and loses frames of an uplink, and heals', async () => {
    await lab.setUplink('hotel', { delayMs: 100, lossPercent: 20 })
    const slow = await echoes('h7', server, 100)
    // A timer may fire a millisecond early. No machine is too slow for a lower bound.
    expect(slow.fastestMs).toBeGreaterThan(190)
    expect(slow.received).toBeLessThan(95)
    await lab.setUplink('hotel', {})
    expect((await echoes('h7', server, 30)).received).toBe(30)
  })

  it('connects a host again after a power cut, gives a new host its place, and partitions places', async () => {
    await lab.cutPower('h4')
    await lab.start('h4')
    expect((await echoes('h4', server, 1)).received).toBe(1)
    expect([await lab.add(), await lab.add({ place: 'cloud' })]).toEqual(['h9', 'h10'])
    expect(await ask('h9', `udp 5000 ${server}:443`)).toEqual(['203.0.113.10:5000'])
    expect((await echoes('h9', '198.51.100.10', 1)).received).toBe(1)
    await lab.partition(parsePartition(['h9 > h10']))
    expect((await echoes('h9', '198.51.100.10', 1)).received).toBe(0)
  })

  it('leaves no router and no other machine behind', async () => {
    const { places = [], extras = [] } = lab.state
    await lab.down()
    expect([...places, ...extras].filter(({ init }) => isAlive(init))).toEqual([])
  })

  async function serve(machine: string, ...ports: number[]): ReturnType<Lab['spawn']> {
    const program = await lab.spawn(machine, [...probe, 'serve', ...ports.map(String)])
    await program.printed('serving')
    return program
  }

  async function ask(machine: string, words: string, patienceMs = 20_000): Promise<string[]> {
    const command = ['env', `PATIENCE_MS=${patienceMs}`, ...probe, ...words.split(' ')]
    const { stdout, stderr } = await lab.exec(machine, command)
    expect(stderr).toBe('')
    return stdout.trim().split('\n')
  }

  async function silent(machine: string, words: string): Promise<void> {
    expect(new Set(await ask(machine, words, 200))).toEqual(new Set(['-']))
  }

  async function echoes(
    from: string,
    to: string,
    count: number,
  ): Promise<Record<'received' | 'fastestMs', number>> {
    const { stdout } = await lab.exec(from, ['ping', '-q', '-c', `${count}`, '-i', '0.005', '-W', '2', to])
    return {
      received: Number(/(\d+) received/.exec(stdout)?.[1]),
      fastestMs: Number(/= ([\d.]+)\//.exec(stdout)?.[1]),
    }
  }
})
