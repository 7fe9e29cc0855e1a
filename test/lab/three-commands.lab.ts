// Proves the README's first commands, with the packed tarball and as an ordinary user: from an empty laptop to kubectl
// without typing an address, next to another site on the same LAN, and then to a newer base.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import { timeFactor } from '../support/time-factor.ts'
import { Laptop } from './support/laptop.ts'
import { LiveHost } from './support/live-host.ts'
import { imageIn, versionOn } from './support/rollout.ts'
import { oneLab } from './support/scenarios.ts'
import { throughRelay } from './three-commands/relay.ts'

const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8')
const [init = '', iso, kubeconfig] = /^muster init .*\n.*\n.*$/m.exec(readme)?.[0].split('\n') ?? []
const waitMs = 180_000 * timeFactor

describe('on one LAN', () => {
  const laptop = new Laptop()
  afterAll(() => laptop.remove())

  const scenario = oneLab({
    name: 'three-commands',
    places: [{ kind: 'nat', hosts: 2, extras: ['laptop', 'neighbour'] }],
    image: imageIn(laptop.home, '0.0.0'),
    startAgents: false,
  })

  scenario('the first two commands make an ISO', async (lab) => {
    laptop.installTarball()
    await laptop.downloadBase('1.0.0')
    const script = `${init.replace(' &&', ` --machines 2 ${laptop.answers} &&`)}\n${iso}`
    await Promise.all([script, script.replaceAll('shop', 'bakery')].map((each) => laptop.run(lab, each)))
  })

  scenario('the third follows the machines from the ISO to kubectl', async (lab) => {
    const [empty, windows] = [new LiveHost(lab, 'h1', 'empty'), new LiveHost(lab, 'h2', 'windows')]
    const neighbour = new LiveHost(lab, 'neighbour', 'windows')
    const before = windows.partitions()
    const waiting = await laptop.start(lab, `cd shop\n${kubeconfig}\necho succeeded`)
    await neighbour.boot(join(laptop.home, 'bakery/out/muster.iso'))
    await waiting.printed('Waiting for machines', waitMs)
    for (const host of [empty, windows]) await host.boot(join(laptop.home, 'shop/out/muster.iso'))

    await windows.printed('waiting for confirmation')
    const shown = await waiting.printed(/ stopped: .*Lab SSD\) holds 3 Windows partitions.*\n/, waitMs)
    expect(windows.partitions()).toEqual(before)
    await laptop.run(lab, `cd shop; ${/`(muster install confirm .*)`/.exec(shown)?.[1]} --yes`)

    const reboot = async (host: LiveHost): Promise<void> => {
      await host.printed('next: reboot')
      await waiting.printed(`${host.hostname} installed`, waitMs)
      await host.powerOff()
      await waiting.printed(`${host.hostname} rebooting`, waitMs)
      await host.bootFromDisk()
    }
    await Promise.all([empty, windows].map(reboot))
    const output = await waiting.printed('succeeded', waitMs)
    expect(output).toContain('muster.k3s.api_address')
    await expect
      .poll(() => laptop.kubectlNodes(lab), { timeout: waitMs, interval: 1_000 })
      .toEqual([empty.hostname, windows.hostname].toSorted())
    const hostKey = ({ root }: { readonly root: string }): string =>
      readFileSync(join(root, 'etc/ssh/ssh_host_ed25519_key.pub'), 'utf8')
    expect(lab.hosts.map(hostKey)).toEqual([empty, windows].map(hostKey))

    await neighbour.printed('waiting for confirmation')
    expect(output).not.toContain(neighbour.hostname)
    const others = JSON.parse(await laptop.run(lab, 'cd bakery; muster get machines -o json')) as object
    expect(others).toMatchObject({ items: [{ name: neighbour.hostname, state: 'stopped' }] })
    await neighbour.powerOff()
  })

  scenario('a newer base upgrades the site', async (lab) => {
    await laptop.downloadBase('1.1.0')
    const rollout = await laptop.start(lab, 'cd shop; muster iso --base ~/1.1.0.base; muster rollout start')
    await rollout.printed('Rolling out image 1.1.0', waitMs)
    // The worker reboots only after the server has passed its health check. Its own check is not waited for.
    const versions = (): readonly string[] => lab.hosts.map(({ name }) => versionOn(lab, name))
    await expect.poll(versions, { timeout: 2 * waitMs, interval: 500 }).toEqual(['1.1.0', '1.1.0'])
    expect(rollout.output()).not.toContain('ERR_')
  })
})

describe('through a relay', () => {
  throughRelay()
})
