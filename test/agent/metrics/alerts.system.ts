// Proves with the real promtool that metrics and rules are valid, that no alert fires on a healthy site, and that each one fires
// on what the exporter prints under its fault.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, describe, expect, it } from 'vitest'
import { alerts } from '../../../scripts/docs/alerts.ts'
import type { MetricsInput } from '../../../src/agent/features/metrics/catalogue.ts'
import { metricCatalogue } from '../../../src/agent/features/metrics/catalogue.ts'
import { metricsText } from '../../../src/agent/features/metrics/exposition.ts'
import { OverlayTotals } from '../../../src/agent/features/metrics/overlay-totals.ts'
import { volumesAvailable, volumesProtected } from '../../../src/agent/features/volumes/condition.ts'
import { surveyOf } from '../../../src/core/backups/survey.ts'
import { conditionCatalogue } from '../../../src/core/model/condition-catalogue.ts'
import { rolloutOf } from '../../../src/core/model/rollout.ts'
import { backedUp } from '../../../src/core/status/backups.ts'
import { factsOf } from '../../../simulations/world/hardware.ts'
import { ObservedCluster } from '../../support/observed-cluster.ts'
import { virtualId } from '../../support/virtual-cluster.ts'

const hasPromtool = spawnSync('promtool', ['--version']).status === 0
const rules = fileURLToPath(new URL('../../../docs/monitoring/alerts.yaml', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'muster-alerts-'))
afterAll(() => rmSync(directory, { recursive: true }))

/** promtool's clock starts in 1970. Alerts are read after this many minutes. */
const minutes = 240
const dayMs = 86_400_000

function promtool(words: readonly string[], input = ''): void {
  const { status, stdout, stderr } = spawnSync('promtool', words, { input, encoding: 'utf8' })
  expect(status, stdout + stderr).toBe(0)
}

function healthy(): ObservedCluster {
  return ObservedCluster.active({ count: 3 })
}

function exported(site: ObservedCluster, more: Partial<MetricsInput> = {}): string {
  return metricsText({
    view: site.view(0),
    status: site.status(0),
    timeMs: 0,
    clock: { kind: 'agreed', source: 'voters' },
    certificates: [{ path: 'a.crt', kind: 'leaf', fromMs: 0, untilMs: 365 * dayMs }],
    overlay: new OverlayTotals(),
    events: new Map(),
    controllers: [{ name: 'k3s', state: 'idle', passes: 1, failures: 0, lastError: '' }],
    ...more,
  })
}

function after(fault: (site: ObservedCluster) => void): () => string {
  return () => {
    const site = healthy()
    fault(site)
    site.run(30_000)
    return exported(site)
  }
}

function showBackup(site: ObservedCluster, takenAt: number): void {
  const latest = {
    id: 'a'.repeat(64),
    epoch: 0,
    serial: 1,
    elapsedSeconds: 0,
    takenAt,
    operators: '',
    releases: '',
  }
  site.cluster.tell(0, { kind: 'backups', shown: { latest } })
}

const volume = { name: '', claim: 'shop/db', node: 'h1', path: '', createdAt: 0 }

const loseMajority = after(({ cluster }) => [1, 2].forEach((index) => cluster.kill(index)))

/** What the first node exports under each fault; empty: it does not respond. */
const faults: Readonly<Record<string, () => string>> = {
  MusterAgentDown: () => '',
  MusterSiteDown: () => '',
  MusterNodeNotReady: after(({ cluster }) => cluster.k3s.broken.add(0)),
  MusterNodeUnreachable: after(({ cluster }) => cluster.kill(2)),
  MusterNoQuorum: loseMajority,
  MusterEtcdNoQuorum: loseMajority,
  MusterStateNotWritable: after((site) => (site.host(0).surroundings = { storeFailure: 'no space is left' })),
  MusterDiskFull: after(({ cluster: { k3s } }) => {
    const observe = k3s.observe.bind(k3s)
    k3s.observe = (host, now) => ({
      ...observe(host, now),
      fullDisk: { path: '/var/lib/rancher', lacks: 'space', freePercent: 1 },
    })
  }),
  MusterBackupTooOld: after((site) => showBackup(site, 0)),
  MusterBackupFailing: after((site) => {
    const { chain, membership } = site.view(0)
    const survey = surveyOf(chain.newest!.plan, membership, {})
    site.host(0).surroundings = {
      conditions: [backedUp({ survey, hasOperator: true, ageMs: dayMs, shortForMs: 0 })],
    }
  }),
  MusterVolumesUnprotected: after(
    (site) =>
      (site.host(0).surroundings = {
        conditions: [
          volumesProtected([{ ...volume, state: 'available', protection: 'unprotected' }], undefined)!,
        ],
      }),
  ),
  MusterVolumesUnavailable: after(
    (site) =>
      (site.host(0).surroundings = { conditions: [volumesAvailable([{ ...volume, state: 'stranded' }])!] }),
  ),
  MusterConditionFalse: () => 'muster_condition{type="ApplicationsCurrent",status="false"} 1',
  MusterCertificateExpiring: () =>
    exported(healthy(), { certificates: [{ path: 'a.crt', kind: 'leaf', fromMs: 0, untilMs: 10 * dayMs }] }),
  MusterClockWrong: () =>
    exported(healthy(), { clock: { kind: 'differs', source: 'voters', offsetMs: -dayMs, why: 'disabled' } }),
  MusterRolloutHalted: after((site) => {
    const image = { id: 'a1'.repeat(32), version: '1.2', pieces: 'b2'.repeat(32), bytes: 1, k3sVersion: '' }
    // Each node is ready for the image, and rolls back when it gets to try it.
    const tried = new Set<number>()
    site.cluster.onEffect = ({ index }, effect) => {
      if (effect.kind !== 'system' || effect.intent.image === null) return
      const { serial, number, turn } = effect.intent
      if (turn !== null) tried.add(index)
      const report = {
        serial,
        answers: number,
        state: tried.has(index) ? 'refused' : 'ready',
        detail: 'k3s is not ready',
        turn: null,
        check: null,
      } as const
      site.cluster.after(100, () => site.cluster.tell(index, { kind: 'system-reported', report }))
    }
    site.sign(0, {
      kind: 'rollout',
      serial: 1,
      generation: 0,
      image,
      config: null,
      pace: rolloutOf({}).pace,
      isPaused: false,
      without: [],
    })
    site.run(60_000)
  }),
  MusterMachinePending: after((site) => {
    for (const index of [0, 1, 2]) site.sign(0, { kind: 'admit', subject: virtualId(index), serial: 5 })
    const { operators } = site.view(0).chain.newest!.plan.body.access!
    site.sign(0, { kind: 'access', serial: 1, admission: 'approve', operators, secret: '' })
    site.run(10_000)
    site.cluster.addHost()
  }),
}

/** Has promtool evaluate the rules while a target keeps exporting this text, and expects so many firing alerts. */
function expectFiring(text: string, matcher: string, count: number): void {
  const samples = [
    ...text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm),
    ['', 'up', undefined, text === '' ? '0' : '1'],
  ]
  const series = samples.map(([, name, labels, value]) => ({
    series: `${name}{job="muster",instance="h1"${labels === undefined ? '' : `,${labels}`}}`,
    values: `${value}+0x${minutes}`,
  }))
  const expr = `count(ALERTS{alertstate="firing",${matcher}}) or vector(0)`
  const check = { expr, eval_time: `${minutes}m`, exp_samples: [{ labels: '{}', value: count }] }
  const path = join(directory, 'test.json')
  writeFileSync(
    path,
    JSON.stringify({
      rule_files: [rules],
      evaluation_interval: '5m',
      tests: [{ interval: '1m', input_series: series, promql_expr_test: [check] }],
    }),
  )
  promtool(['test', 'rules', path])
}

describe.skipIf(!hasPromtool)('promtool (skipped without Prometheus)', () => {
  it('accepts the rules, and the metrics of a node whose zone has quotes and a line break', () => {
    promtool(['check', 'rules', rules])
    const site = ObservedCluster.active({
      count: 1,
      init: () => ({ facts: { ...factsOf(0), zone: 'a"}\\\nup 1' } }),
    })
    expect(exported(site)).toContain('zone="a\\"}\\\\ up 1"')
    promtool(['check', 'metrics'], exported(site))
  })

  it('fires nothing on a healthy site', () => {
    expectFiring(after((site) => showBackup(site, (minutes - 60) * 60))(), 'alertname=~".+"', 0)
  })

  it.each(alerts.map(({ alert }) => alert))('fires %s', (alert) => {
    expectFiring(faults[alert]!(), `alertname="${alert}"`, 1)
  })

  it('fires one alert for each condition that is false', () => {
    const lines = Object.keys(conditionCatalogue).map(
      (type) => `muster_condition{type="${type}",status="false"} 1`,
    )
    expectFiring(lines.join('\n'), 'alertname!="MusterSiteDown"', lines.length)
  })

  it("accepts every query of Grafana's dashboard, which names only metrics that exist", () => {
    const text = readFileSync(join(rules, '../grafana.json'), 'utf8')
    const { panels } = JSON.parse(text) as { panels: { targets: [{ expr: string }] }[] }
    const path = join(directory, 'queries.json')
    writeFileSync(
      path,
      JSON.stringify({
        groups: [
          {
            name: 'all',
            rules: panels.map(({ targets: [{ expr }] }, index) => ({ record: `panel:${index}`, expr })),
          },
        ],
      }),
    )
    promtool(['check', 'rules', path])
    expect(metricCatalogue.map(({ name }) => name)).toEqual(
      expect.arrayContaining(text.match(/\b(muster|process)_\w+/g)!),
    )
  })
})
