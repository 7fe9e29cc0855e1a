// How late a real ntfy has the alert for a node that lost power. It is the one that has run longest, and so watches the site.
import { setTimeout as sleep } from 'node:timers/promises'
import type { StatusResource } from '../../src/api/resources.ts'
import { gateway } from '../../src/lab/addresses.ts'
import { atGateway } from '../../test/lab/support/registry.ts'
import { startAlertReceivers } from '../../test/support/alert-receivers.ts'
import { until, withLab } from '../../test/support/site.ts'
import type { Figure } from './figures.ts'

const afterSeconds = 30

export async function measureAlerts(runs: number, bundle: string): Promise<Figure[]> {
  const values: number[] = []
  const address = gateway.address4
  const alerts = { webhook_url: `http://${address}:8080/bench`, format: 'ntfy', after: `${afterSeconds}s` }
  const options = { name: 'bench-alerts', nodes: 3, program: [process.execPath, bundle] }
  for (let run = 0; run < runs; run++)
    await withLab({ ...options, moreConfig: `  alerts: ${JSON.stringify(alerts)}\n` }, async (lab) => {
      using servers = await startAlertReceivers({ address, ports: [8_080, 9_093], enter: atGateway(lab) })
      const said = await until(
        lab,
        'all nodes look after alerts',
        180,
        (all) =>
          all.size === 3 &&
          all.values().every(({ conditions }) => conditions.some(({ type }) => type === 'AlertsDelivered')),
      )
      const ageOf = ({ now, conditions }: StatusResource): number =>
        now - conditions.find(({ type }) => type === 'AlertsDelivered')!.since
      const [first] = [...said].toSorted(([, a], [, b]) => ageOf(b) - ageOf(a))[0]!
      await lab.cutPower(first)
      const dueAt = performance.now() + 1_000 * afterSeconds
      while (!(await servers.messages('bench')).some(({ message }) => message.includes('NodeUnreachable'))) {
        if (performance.now() > dueAt + 120_000) throw new Error('no alert has arrived')
        await sleep(250)
      }
      values.push((performance.now() - dueAt) / 1_000)
    })
  return [
    { what: 'from a power cut to its alert, less `after`', unit: 's', values, goal: { of: 'max', most: 15 } },
  ]
}
