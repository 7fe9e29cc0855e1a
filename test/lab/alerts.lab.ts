// Proves with real agents that a real Alertmanager and a real ntfy get one alert and one all-clear for each fault, and
// nothing during a good rollout. Needs root.
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import type { AlertList } from '../../src/api/alert-resources.ts'
import { gateway } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { type AlertReceivers, startAlertReceivers } from '../support/alert-receivers.ts'
import { statuses, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { labConfig } from './support/config.ts'
import { configure } from './support/gater.ts'
import { isReady } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { atGateway } from './support/registry.ts'
import { releasedProgram } from './support/release.ts'
import { imageIn, rolloutUntil, upgraded } from './support/rollout.ts'

const address = gateway.address4
const urls = { ntfy: `http://${address}:8080/secret-topic`, alertmanager: `http://${address}:9093` }
const patience = { timeout: 120_000 * timeFactor, interval: 2_000 }

it.skipIf(isSkipped).each(['ntfy', 'alertmanager'] as const)(
  `%s hears of each fault once${skipNote}`,
  async (format) => {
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

      await upgraded(lab, 'h1', '--no-wait', '--site', imageIn(images.path, '2'))
      await rolloutUntil(lab, 'all run the image', 180, ({ items }) =>
        items.every(({ progress }) => progress === 'done'),
      )
      await upgraded(lab, 'h1', '--no-wait', '--site', imageIn(images.path, '3', { faults: { 0: 'panic' } }))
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

it.skipIf(isSkipped)(
  `a witness calls for help, also for a server of 0.4.0${skipNote}`,
  async () => {
    expect(releasedProgram('0.4.0'), 'this checkout lacks the history').toBeDefined()
    const program = [process.execPath, fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))]
    const config = labConfig('{expect: 3}', '  timers: {boot_grace: 5s, promote_after: 5s}\n')
    const alerts = `  alerts: { format: ntfy, webhook_url: '${urls.ntfy}', after: ${20 * timeFactor}s }\n`
    await withLab({ name: 'alerts-mixed', nodes: 3, program, config, startAgents: false }, async (lab) => {
      using servers = await startAlertReceivers({ address, ports: [8_080, 9_093], enter: atGateway(lab) })
      writeFileSync(join(lab.hosts[0]!.root, 'old-release'), '0.4.0')
      configure(lab, 'h2', config + alerts)
      configure(lab, 'h3', `${config}${alerts}  roles: [witness]\n`)
      await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
      await until(
        lab,
        'three ready servers',
        240,
        (said) =>
          [...said.values()].filter((each) => isReady(each) && each.assignment?.role === 'control-plane')
            .length === 3,
      )
      const expected: string[] = []
      for (const [status, change] of [
        ['firing', 'cutPower'],
        ['resolved', 'start'],
      ] as const) {
        await Promise.all(['h1', 'h2'].map((host) => lab[change](host)))
        expected.push(
          ...['NodeUnreachable h1', 'NodeUnreachable h2', 'QuorumLost'].map((each) => `${status} ${each}`),
        )
        await expect.poll(async () => (await heardBy(servers, 'ntfy')).toSorted(), patience).toEqual(expected)
      }
    })
  },
  600_000 * timeFactor,
)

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
