// Proves that a real ntfy and a real Alertmanager understand muster.
import { expect, it } from 'vitest'
import { realTime } from '../../../src/system/time.ts'
import { startAlertReceivers } from '../../support/alert-receivers.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { alertOn, receiversAt, siteName } from './receivers.ts'

const patience = { timeout: 20_000 * timeFactor, interval: 200 }

it('ntfy shows any text as it is, and a hundred alerts as a message instead of an attachment', async () => {
  using servers = await startAlertReceivers()
  const alerts = Array.from({ length: 100 }, (_, at) => alertOn(`*h${at}*`))
  await receiversAt(`${servers.ntfy}/shop`, 'ntfy').notify(alerts)
  expect(await servers.messages('shop')).toMatchObject([
    {
      title: `${siteName}: DiskFull (*h0*), and 99 more`,
      message: expect.stringMatching(/Platz übrig\.\nRun `muster why`[^]*shows \d+ more\.$/),
      priority: 4,
    },
  ])
})

it.each([0, -400, 400])(
  'Alertmanager notifies once of each change, from a clock that is %i days off',
  async (days) => {
    using servers = await startAlertReceivers()
    const time = { ...realTime, wallMs: () => Date.now() + days * 86_400_000 }
    const receivers = receiversAt(`${servers.alertmanager}/api/v2/alerts`, 'alertmanager', { time })
    const alert = alertOn('h1', { startMs: time.wallMs() - 300_000 })
    const ended = { ...alert, sequence: 2, delivered: 1, endMs: time.wallMs() - 60_000 }
    const heard: string[] = []
    for (const [sent, notification] of [
      [alert, 'firing DiskFull h1'],
      [ended, 'resolved DiskFull h1'],
      // It ended while the uplink was down.
      [{ ...ended, node: 'h2', delivered: 0 }, 'firing DiskFull h2'],
    ] as const) {
      for (const _ of [1, 2]) await receivers.notify([sent])
      heard.push(notification)
      await expect.poll(() => servers.notifications(), patience).toEqual(heard)
    }
  },
)

it('Alertmanager does not keep an alert whose history has gaps, or whose end is in the future', async () => {
  using servers = await startAlertReceivers()
  const url = `${servers.alertmanager}/api/v2/alerts`
  const [receivers, endMs] = [receiversAt(url, 'alertmanager'), Date.now()]
  await receivers.notify(['h1', 'h2', 'h3'].map((node) => alertOn(node)))
  await receivers.notify([
    alertOn('h1', { sequence: 4, delivered: 1, endMs }),
    alertOn('h2', { sequence: 2, delivered: 1, endMs: endMs + 3_600_000 }),
    alertOn('h3', { sequence: 2, delivered: 0, endMs }),
  ])
  const left = (await (await fetch(url)).json()) as { endsAt: string }[]
  expect(left).toMatchObject([{ labels: { node: 'h3' } }])
  expect(Date.parse(left[0]!.endsAt)).toBeLessThanOrEqual(Date.now() + 360_000)
})
