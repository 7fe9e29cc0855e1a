// Proves with three real agents and a real Prometheus that any node shows the site, that the events tell a kill, a partition
// and a power cut in their order although the clocks differ by years.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { hasFaketime } from '../../simulations/k3s-contract/faketime.ts'
import type { EventList, SiteEvent } from '../../src/api/site-resources.ts'
import { MusterClient } from '../../src/client/client.ts'
import type { Background } from '../../src/lab/background.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { bundle, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { pathOn, setOffset, writeFakedNode } from './support/faked-clocks.ts'
import { isReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'
import { checkDashboard } from './observing/dashboard.ts'
import { checkLargeDashboard } from './observing/large-dashboard.ts'

const hasPrometheus = spawnSync('promtool', ['--version']).status === 0
const hosts = ['h1', 'h2', 'h3']
const yearSeconds = 365 * 86_400

const moreConfig = '#cloud-config\nmuster: {metrics: {listen: ":9471"}}\n'

function clientOn(lab: Lab, host: string): MusterClient {
  return new MusterClient({ socket: lab.socket(host), key: operatorKeyOf(lab.state), confirm: () => true })
}

function soon<T>(check: () => Promise<T>): Promise<T> {
  return vi.waitFor(check, { timeout: 60_000 * timeFactor, interval: 1_000 })
}

async function muster(lab: Lab, host: string, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, ['muster', ...words])
  expect(code, stderr).toBe(0)
  return stdout + stderr
}

/** What must be told, in this order. A busy machine may lose and regain contact in between, and a node may notice it alone. */
const story = [
  /^The cluster is bootstrapped, with 3 servers: h1, h2, h3\.$/,
  /^h[12].* lost contact with h3\.$/,
  /^h3 started again\. Its agent had crashed or was killed; the machine had stayed up\.$/,
  /^h[12].* regained contact with h3, which had restarted\.$/,
  /^h[12].* lost contact with h3\.$/,
  /^h[12].* regained contact with h3, which had kept running: the network was interrupted\.$/,
  /^h[13].* lost contact with h2\.$/,
  /^h2 started again\. The machine had lost power or was reset\.$/,
  /^h[13].* regained contact with h2, which had restarted\.$/,
]

/** Waits until the events, as a host has them, include these messages in this order. */
function told(lab: Lab, wanted: readonly RegExp[], host = 'h1'): Promise<EventList> {
  return soon(async () => {
    const list = await clientOn(lab, host).events()
    const messages = list.items.map(({ message }) => message)
    let found = 0
    for (const message of messages) if (wanted[found]?.test(message) === true) found++
    expect(wanted.slice(found), messages.join('\n')).toEqual([])
    return list
  })
}

/** A GET from h1, which is where Prometheus runs. */
async function get(lab: Lab, url: string): Promise<string> {
  const { stdout } = await lab.exec('h1', [
    'curl',
    '--silent',
    '--globoff',
    '--noproxy',
    '*',
    '--max-time',
    '5',
    url,
  ])
  return stdout
}

async function query(
  lab: Lab,
  expression: string,
): Promise<readonly { metric: Record<string, string>; value: [number, string] }[]> {
  const text = await get(lab, `http://127.0.0.1:9090/api/v1/query?query=${encodeURIComponent(expression)}`)
  return (JSON.parse(text) as { data: { result: [] } }).data.result
}

describe.skipIf(!hasFaketime || !hasPrometheus)(
  'three nodes (skipped without libfaketime and Prometheus)',
  () => {
    const scenario = oneLab({
      name: 'observing',
      nodes: 3,
      expect: 3,
      program: [writeFakedNode('observing-node'), bundle],
      startAgents: false,
    })
    const targets = new Map<string, string>()
    const streamed: SiteEvent[] = []
    const ending = new AbortController()
    let stream: Promise<void>
    let prometheus: Background

    scenario('every node shows all three as ready, and Prometheus scrapes them', async (lab) => {
      for (const host of hosts) {
        setOffset(lab, host, 0)
        writeFileSync(pathOn(lab, host, 'etc/muster/more.yaml'), moreConfig, { mode: 0o600 })
      }
      await Promise.all(hosts.map((host) => lab.start(host)))
      await until(lab, 'all are ready', 120, (said) => said.size === 3 && [...said.values()].every(isReady))
      for (const host of hosts) {
        const site = await soon(async () => {
          const seen = await clientOn(lab, host).site()
          expect(seen.nodes.map(({ name, knowledge, report }) => [name, knowledge, report?.ready])).toEqual(
            hosts.map((name) => [name, 'current', true]),
          )
          return seen
        })
        expect(site.via.name).toBe(host)
        for (const { name, addresses } of site.nodes)
          targets.set(name, `${addresses.find((one) => !one.includes(':'))}:9471`)
      }
      expect(await muster(lab, 'h2', 'status', '--all')).toMatch(
        /\nSite: +3 of 3 nodes ready.*as h2 sees it\n[^]*\nh3 +\w+ +control-plane /,
      )

      const directory = pathOn(lab, 'h1', 'prometheus')
      mkdirSync(directory)
      const rules = readFileSync(new URL('../../docs/monitoring/alerts.yaml', import.meta.url), 'utf8')
      writeFileSync(join(directory, 'alerts.yaml'), rules.replaceAll(/for: \w+/g, 'for: 1s'))
      const config = {
        global: { scrape_interval: '2s', evaluation_interval: '2s' },
        rule_files: ['alerts.yaml'],
        scrape_configs: [{ job_name: 'muster', static_configs: [{ targets: [...targets.values()] }] }],
      }
      writeFileSync(join(directory, 'config.yaml'), JSON.stringify(config))
      const flags = [
        `--config.file=${directory}/config.yaml`,
        `--storage.tsdb.path=${directory}/data`,
        '--web.listen-address=127.0.0.1:9090',
      ]
      prometheus = await lab.spawn('h1', ['prometheus', ...flags])
      await soon(async () => expect((await query(lab, 'sum(muster_ready)'))[0]?.value[1]).toBe('3'))
      execFileSync('promtool', ['check', 'metrics'], {
        input: await get(lab, `http://${targets.get('h2')}/metrics`),
      })
      expect(await get(lab, `http://${targets.get('h2')}/v1/token`)).toBe('Metrics are at /metrics.\n')
      expect(await query(lab, 'ALERTS{alertname=~"MusterAgentDown|MusterNodeUnreachable"}')).toEqual([])
    })

    scenario('a killed agent is unknown, fires alerts, and is named as missing', async (lab) => {
      stream = (async () => {
        for await (const { items } of clientOn(lab, 'h2').watchEvents({}, { signal: ending.signal }))
          streamed.push(...items)
      })().catch(() => undefined)
      setOffset(lab, 'h2', 3 * yearSeconds)
      setOffset(lab, 'h3', -2 * yearSeconds)
      await lab.kill('h3')
      await told(lab, story.slice(0, 2))
      expect((await clientOn(lab, 'h1').site()).nodes[2]).toMatchObject({
        health: 'unknown',
        knowledge: 'silent',
      })
      await soon(async () => {
        const firing = (await query(lab, 'ALERTS{alertstate="firing"}')).map(
          ({ metric }) => `${metric['alertname']} ${metric['instance'] ?? ''}`,
        )
        expect(firing).toEqual(
          expect.arrayContaining([`MusterAgentDown ${targets.get('h3')}`, 'MusterNodeUnreachable ']),
        )
      })
      await prometheus.stop()
      const output = await muster(lab, 'h1', 'support', pathOn(lab, 'h1', 'partial.tar.gz'))
      expect(output).toMatch(/with 2 of 3 nodes\.\nwarning: .* of h3 are missing: it is unreachable/)
      await lab.start('h3')
      await told(lab, story.slice(0, 4))
    })

    scenario('the events tell the kill, a partition and a power cut in their order', async (lab) => {
      await lab.partition({ left: ['h3'], right: ['h1', 'h2'], direction: 'both' })
      await soon(async () => expect(lab.log('h3')).toContain('CutOff'))
      await told(lab, story.slice(0, 5))
      await lab.heal()
      await soon(async () =>
        expect(lab.log('h3')).toMatch(/Reconnected.*h3 regained contact with h.*kept running/),
      )
      await told(lab, story.slice(0, 6))
      await lab.cutPower('h2')
      await told(lab, story.slice(0, 7))
      setOffset(lab, 'h2', -30 * yearSeconds)
      await lab.start('h2')
      await told(lab, story)
      process.stdout.write(await muster(lab, 'h1', 'events'))
      process.stdout.write(await muster(lab, 'h1', 'status', '--all'))

      for (const host of hosts) {
        const { items, time } = await told(lab, story, host)
        const once = items.filter(({ code }) => code === 'Bootstrapped' || code === 'AgentRecovered')
        expect(once).toHaveLength(3)
        expect(Date.parse(time) - Date.parse(items[0]!.time)).toBeLessThan(3_600_000)
      }
      // The stream has outlived the power cut of its node.
      await soon(async () => expect(streamed.filter(({ code }) => code === 'AgentRecovered')).toHaveLength(2))
      expect(streamed.filter(({ code }) => code === 'Bootstrapped')).toHaveLength(1)
      ending.abort()
      await stream
    })

    scenario('a signed request is in the audit log', async (lab) => {
      const client = clientOn(lab, 'h1')
      await client.rotateToken()
      const [operator = ''] = (await client.access()).operators
      await told(lab, [
        new RegExp(`^Operator key ${operator.slice(0, 8)} changed access: rotated the token.$`),
      ])
    })
  },
)

describe('the dashboard', () => {
  const scenario = oneLab({ name: 'dashboard', nodes: 3, admission: 'approve', startAgents: false })
  scenario('shows a loss and a partition, and admits a machine', checkDashboard)
})

it('the dashboard keeps a hundred nodes readable', () => checkLargeDashboard())
