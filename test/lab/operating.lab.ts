// Proves an operator's daily work on one site: the dashboard in a real Chromium, and machines that leave, join and are banned.
// (departures.lab.ts and access.lab.ts have the harder cases.)
import { describe, expect } from 'vitest'
import { until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { checkDashboard } from './steps/dashboard.ts'
import { settled, succeeds } from './support/disasters.ts'
import { order, outWithinSeconds, shownFingerprint, tiesOf } from './support/gater.ts'
import { oneEtcd } from './support/etcd.ts'
import { nodesReady } from './support/kubernetes.ts'
import { oneLab } from './support/scenarios.ts'

describe('a site whose operator approves each machine', () => {
  const scenario = oneLab({ name: 'operating', nodes: 3, admission: 'approve', startAgents: false })

  scenario('the dashboard shows a loss and a partition, and admits a machine', checkDashboard)

  scenario('a server leaves, and the worker takes its place', async (lab) => {
    await succeeds(lab, 'h3', ['leave'])
    await lab.cutPower('h3')
    const said = await settled(lab, ['h1', 'h2', 'h4'], 3)
    await oneEtcd(lab, said, 180)
    await nodesReady(lab, said)
  })

  scenario('a machine joins by its fingerprint, and reaches nothing once it is banned', async (lab) => {
    await lab.wipe('h3')
    await until(lab, 'h3 is pending', 60, (said) => said.get('h3')?.waiting[0]?.for === 'admission')
    await order(lab, 'h1', ['admit', `${await shownFingerprint(lab, 'h3')}`])
    const said = await settled(lab, ['h1', 'h2', 'h3', 'h4'], 3)
    expect(await tiesOf(lab, said, ['h3'])).not.toEqual([])
    await order(lab, 'h1', ['ban', said.get('h3')!.assignment!.name])
    await expect
      .poll(() => tiesOf(lab, said, ['h3']), { timeout: outWithinSeconds * 1_000 * timeFactor })
      .toEqual([])
  })
})
