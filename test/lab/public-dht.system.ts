// Proves with two js-libp2p servers in a lab's internet that holders of one relay key find each other in the DHT, and
// then leave it alone. (nat.lab.ts has real agents, and Kubo's servers.)
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Background } from '../../src/lab/background.ts'
import { withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const fixture = (name: string): string[] => [
  process.execPath,
  fileURLToPath(new URL(`fixtures/${name}.ts`, import.meta.url)),
]
const node = '12D3KooWRVgtpXWPxczHmfGfkyi8xWmaBGxe3XhGhsSRgHE2ZVas'
const waitMs = 60_000 * timeFactor

it.skipIf(isSkipped)(
  `finds the own network, a day apart too, and is quiet afterwards${skipNote}`,
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'muster-dht-'))
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
    vi.stubEnv('MUSTER_LAB_DIRECTORY', directory)
    const places = [
      { kind: 'cloud' },
      { kind: 'nat' },
      { kind: 'public', hosts: 0, extras: ['near', 'far'] },
    ] as const
    await withLab({ places, k3s: '', startAgents: false }, async (lab) => {
      const serve = async (name: string, ...peer: string[]): Promise<[Background, string]> => {
        const server = await lab.spawn(name, [...fixture('dht-server'), lab.locate(name).address, ...peer])
        return [server, /ready (\S+)/.exec(await server.printed('ready', waitMs))![1]!]
      }
      const run = (host: string, options: object): Promise<Background> =>
        lab.spawn(host, [
          ...fixture('public-dht'),
          JSON.stringify({ ...options, directory: join(directory, host) }),
        ])
      const missing = join(directory, 'missing')
      writeFileSync(missing, '')

      // Advertisers and the search start at different servers, so for each key one of them must walk to the other.
      const [far, farAddress] = await serve('far')
      const [near, bootstrap] = await serve('near', farAddress)
      await far.printed('table 1', waitMs)
      const advertisers = await Promise.all(
        [
          { owner: node, guessedPort: 4710, days: -1 },
          { owner: 'relay', known: ['/dns4/relay.example.org/tcp/443'], days: 1 },
          { owner: 'foreign', guessedPort: 4712, network: 2 },
        ].map((options) => run('h1', { ...options, bootstrap: farAddress })),
      )
      await Promise.all(advertisers.map((each) => each.printed('advertised', waitMs)))
      const searcher = await run('h2', { owner: 'searcher', bootstrap, missing })
      const output = await searcher.printed('state found', waitMs)
      expect([...new Set(output.match(/^hint .*/gm))].toSorted()).toEqual([
        `hint ${node} /ip4/198.51.100.1/tcp/4710?`,
        'hint relay /dns4/relay.example.org/tcp/443',
      ])

      const count = (word: string): number => near.output().split(`${word} `).length
      const opened = count('open')
      await expect.poll(() => count('open'), { timeout: waitMs }).toBeGreaterThan(opened)
      rmSync(missing)
      // The round that is running ends; a second is ten times the shortest pause.
      const isQuiet = async (): Promise<boolean> => {
        const before = near.output() + far.output()
        await sleep(1_000)
        return count('open') === count('close') && before === near.output() + far.output()
      }
      await expect.poll(isQuiet, { timeout: waitMs }).toBe(true)

      // Without its bootstrap server, a restarted node enters through the other one.
      await Promise.all([near.stop('SIGKILL'), searcher.stop('SIGKILL')])
      writeFileSync(missing, '')
      const restarted = await run('h2', { owner: 'searcher', bootstrap, missing })
      await expect.poll(() => restarted.output(), { timeout: waitMs }).toMatch(/state (found|nothing)/)
      await far.stop('SIGKILL')
      await restarted.printed('state unreachable', waitMs)
    })
  },
)

it.skipIf(isSkipped)(
  `dials few of the peers that a server invents, and none on its own LAN${skipNote}`,
  async () => {
    const places = [
      { kind: 'nat', extras: ['printer'] },
      { kind: 'public', hosts: 0, extras: ['liar'] },
    ] as const
    await withLab({ name: 'lying-dht', places, k3s: '', startAgents: false }, async (lab) => {
      const addresses = ['liar', 'printer'].map((name) => lab.locate(name).address)
      await lab.exec('printer', [
        'nft',
        'table ip seen { chain arriving { type filter hook input priority 0; tcp dport 5000 counter; }; }',
      ])
      const liar = await lab.spawn('liar', [...fixture('lying-dht-server'), ...addresses])
      const bootstrap = /ready (\S+)/.exec(await liar.printed('ready', waitMs))![1]
      const { directory } = lab.state
      const options = { owner: node, bootstrap, directory, missing: join(directory, 'never') }
      const searcher = await lab.spawn('h1', [...fixture('public-dht'), JSON.stringify(options)])
      await searcher.printed('state nothing', 4 * waitMs)
      const dials = liar.output().split('dialled').length - 1
      expect(dials).toBeGreaterThan(0)
      // One query for each of three days.
      expect(dials).toBeLessThanOrEqual(3 * 150)
      expect((await lab.exec('printer', ['nft', 'list table ip seen'])).stdout).toContain('packets 0 ')
    })
  },
)
