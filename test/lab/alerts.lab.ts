// Proves with real agents that a real ntfy and a real Alertmanager get one alert and one all-clear for each fault, and
// nothing during a good rollout; and that a site reports itself to its fleet, also without quorum. Needs root.
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, it } from 'vitest'
import type { AlertList } from '../../src/api/alert-resources.ts'
import { gateway } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { type AlertReceivers, startAlertReceivers } from '../support/alert-receivers.ts'
import { statuses, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { configure, order } from './support/gater.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { atGateway } from './support/registry.ts'
import { imageIn, rolloutUntil, upgraded } from './support/rollout.ts'
import { newNetwork, writeOperatorKey } from '../../src/client/operator.ts'
import { labCloudConfig } from '../../src/lab/cloud-config.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { operatorOf, promotions } from './alerts/fleet.ts'
import { settled } from './support/disasters.ts'
import { oneLab } from './support/scenarios.ts'

const address = gateway.address4
const urls = { ntfy: `http://${address}:8080/secret-topic`, alertmanager: `http://${address}:9093` }
const patience = { timeout: 120_000 * timeFactor, interval: 2_000 }

it.skipIf(isSkipped)(
  `ntfy hears of each fault once${skipNote}`,
  async () => {
    const format = 'ntfy'
    using images = scratchDirectory(join(tmpdir(), 'muster-alerts-'))
    const alerts = {
      format,
      webhook_url: urls[format],
      after: `${15 * timeFactor}s`,
      heartbeat_url: `http://${address}:8080/secret-beats/publish`,
      heartbeat_interval: '10s',
    }
    const moreConfig = `  alerts: ${JSON.stringify(alerts)}\n  backup: { directory: /var/lib/share }\n`
    await withLab({ name: format, nodes: 3, image: imageIn(images.path, '1'), moreConfig }, async (lab) => {
      using servers = await startAlertReceivers({ address, ports: [8_080, 9_093], enter: atGateway(lab) })
      const expected: string[] = []
      const hears = async (status: string, ...subjects: string[]): Promise<void> => {
        expected.push(...subjects.map((subject) => `${status} ${subject}`))
        const heard = async () => (await heardBy(servers, format)).toSorted()
        await expect
          .poll(async () => (await heard()).length, patience)
          .toBeGreaterThanOrEqual(expected.length)
        expect(await heard(), await muster(lab, 'alerts list')).toEqual(expected.toSorted())
        process.stdout.write(`${format}: ${status} ${subjects.join(', ')}\n`)
      }
      const beats = async () => (await servers.messages('secret-beats')).length

      await hears('firing', 'BackupFailed')
      for (const { root } of lab.hosts) mkdirSync(join(root, 'var/lib/share'))
      await muster(lab, `backup create ${images.path}/backup.age`)
      await hears('resolved', 'BackupFailed')

      await upgraded(lab, 'h1', 'start', '--no-wait', '--image', imageIn(images.path, '2'))
      await rolloutUntil(lab, 'all run the image', 180, ({ items }) =>
        items.every(({ progress }) => progress === 'done'),
      )
      await upgraded(
        lab,
        'h1',
        'start',
        '--no-wait',
        '--image',
        imageIn(images.path, '3', { faults: { 0: 'panic' } }),
      )
      await hears('firing', 'RolloutHalted')
      await upgraded(lab, 'h1', 'abort')
      await hears('resolved', 'RolloutHalted')

      const [first, second] = ['h1', 'h2']
      await cutAfterSending(lab, first)
      await hears('firing', `NodeUnreachable ${first}`)
      await cutAfterSending(lab, second)
      const before = await beats()
      await hears('firing', `NodeUnreachable ${second}`, 'QuorumLost')
      expect(await beats()).toBeGreaterThan(before)
      for (const host of [first, second]) await lab.start(host)
      await hears('resolved', `NodeUnreachable ${first}`, `NodeUnreachable ${second}`, 'QuorumLost')

      await sleep(40_000)
      expect(await muster(lab, 'alerts test')).toMatch(
        /accepted a test alert .* from h1.*\n.*accepted a heartbeat/,
      )
      await hears('firing', 'Test h1')
      for (const { title, message } of await servers.messages('secret-topic'))
        process.stdout.write(`# ${title}\n${message}\n`)
      servers[Symbol.dispose]()
      await expect.poll(() => muster(lab, 'why'), patience).toContain('The heartbeat has failed')
      const shown = await muster(
        lab,
        `alerts test; muster alerts list; muster support ${images.path}/bundle; zcat ${images.path}/bundle`,
      )
      expect(shown).toMatch(/ERR_ALERTS_TEST[^]*QuorumLost +- +resolved[^]*webhookUrl/)
      expect(shown + lab.hosts.map(({ name }) => lab.log(name)).join('')).not.toMatch(/secret-(topic|beats)/)
    })
  },
  600_000 * timeFactor,
)

describe('two servers and a witness, with Alertmanager and a directory for their status', () => {
  const share = scratchDirectory(join(tmpdir(), 'muster-share-'))
  afterAll(() => share[Symbol.dispose]())
  const alerts = { format: 'alertmanager', webhook_url: urls.alertmanager, after: `${20 * timeFactor}s` }
  const backup = '  backup: { directory: /share }\n'
  const more = `  timers: {boot_grace: 5s, promote_after: 5s}\n  alerts: ${JSON.stringify(alerts)}\n${backup}`
  const { token, operatorKey } = newNetwork({ name: 'lab' })
  const config = labCloudConfig({ token, expect: 3, controlPlane: 3, mdns: true, peers: [], more })
  const scenario = oneLab({ name: 'calling', nodes: 3, config, startAgents: false })
  let servers: AlertReceivers
  afterAll(() => servers?.[Symbol.dispose]())

  scenario('report to the fleet, also with a new token', async (lab) => {
    servers = await startAlertReceivers({ address, ports: [8_080, 9_093], enter: atGateway(lab) })
    const { fleet, itemOf } = operatorOf(lab)
    const file = join(lab.state.directory, 'config.yaml')
    await writeOperatorKey(operatorKeyOf(lab.state), operatorKey)
    for (const { root } of lab.hosts) symlinkSync(share.path, join(root, 'share'))
    configure(lab, 'h3', `${config}  roles: [witness]\n`)
    await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
    await settled(lab, ['h1', 'h2', 'h3'], 3)
    await fleet(`add ${file} --name shop --directory ${share.path}`)
    await expect.poll(() => fleet('status -o wide'), patience).toMatch(/shop +healthy .* 3\/3 /)

    const backups = (): readonly string[] => readdirSync(share.path).filter((name) => name.endsWith('.age'))
    const before = backups()
    await muster(lab, `backup create ${lab.state.directory}/backup.age`)
    await expect.poll(() => backups().some((name) => !before.includes(name)), patience).toBe(true)
    await expect.poll(() => itemOf('shop'), patience).toMatchObject({ state: 'healthy' })

    const next = (await order(lab, 'h1', ['token', 'rotate'])).trim()
    await expect.poll(() => fleet('status'), patience).toContain('If the site has a new token')
    writeFileSync(file, `#cloud-config\nmuster:\n  token: ${next}\n${backup}`)
    await fleet(`add ${file}`)
  })

  scenario('the witness alone calls for help', async (lab) => {
    const faults = ['NodeUnreachable h1', 'NodeUnreachable h2', 'QuorumLost']
    const heard = async (): Promise<readonly string[]> => (await heardBy(servers, 'alertmanager')).toSorted()
    const all = (status: string): readonly string[] => faults.map((fault) => `${status} ${fault}`)
    await Promise.all(['h1', 'h2'].map((host) => lab.cutPower(host)))
    await expect.poll(heard, patience).toEqual(all('firing'))
    await Promise.all(['h1', 'h2'].map((host) => lab.start(host)))
    await expect.poll(heard, patience).toEqual([...all('firing'), ...all('resolved')])
  })

  // A witness cannot check the applications, so it writes no status.
  scenario('a server alone tells the fleet', async (lab) => {
    const problems = async (): Promise<readonly string[] | undefined> =>
      (await operatorOf(lab).itemOf('shop')).status?.problems.map(({ name }) => name)
    await Promise.all(['h1', 'h3'].map((host) => lab.cutPower(host)))
    await expect.poll(problems, patience).toContain('QuorumLost')
  })
})

describe('a fleet', () => {
  promotions()
})

/** An alert is sent again if its sender dies before another node knows of the delivery. So this waits until h3 knows. */
async function cutAfterSending(lab: Lab, host: string): Promise<void> {
  const undelivered = async () => {
    const { stdout } = await lab.exec('h3', ['sh', '-c', 'muster alerts list -o json'])
    return (JSON.parse(stdout) as AlertList).items.filter(({ delivered }) => !delivered)
  }
  await expect.poll(undelivered, patience).toEqual([])
  await lab.cutPower(host)
}

/** On the first host that is up. */
async function muster(lab: Lab, words: string): Promise<string> {
  const [host] = (await statuses(lab)).keys()
  return (await lab.exec(host!, ['sh', '-c', `exec 2>&1; muster ${words}`])).stdout
}

async function heardBy(servers: AlertReceivers, format: keyof typeof urls): Promise<readonly string[]> {
  if (format === 'alertmanager')
    return (await servers.notifications()).map((line) => line.replace(/ (?!h\d)\w+$/, ''))
  const text = (await servers.messages('secret-topic')).map(({ message }) => message).join('\n')
  return [...text.matchAll(/^(\w+)(?: \((\w+)\))? (since|again|is resolved)/gm)].map(
    ([, name, node = '', verb]) => `${verb === 'is resolved' ? 'resolved' : 'firing'} ${name} ${node}`.trim(),
  )
}
