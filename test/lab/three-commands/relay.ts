// Proves that a laptop that has only a relay follows new machines, that their disks are confirmed at both keyboards, and
// that a site folder goes on working after a rotation and without the server that it has used.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { bundle } from '../../support/site.ts'
import { Laptop } from '../support/laptop.ts'
import { LiveHost } from '../support/live-host.ts'
import { imageIn } from '../support/rollout.ts'
import { oneLab } from '../support/scenarios.ts'

/** A shell command that runs another at a terminal, and types what is written to a file. */
function atTerminal(command: string, keys: string): string {
  writeFileSync(keys, '', { mode: 0o644 })
  return `tail -f ${keys} | script -qfc 'stty cols 120 rows 40; ${command}' /dev/null`
}

async function confirmAtScreen(lab: Lab, host: LiveHost): Promise<void> {
  const keys = join(host.root, 'keys')
  const screen = await lab.spawn('h1', [
    'sh',
    '-c',
    atTerminal(`muster console --root ${host.root} --tty $(tty)`, keys),
  ])
  await screen.printed('Windows partitions')
  writeFileSync(keys, 'erase')
  await screen.printed('Enter: erase_')
  writeFileSync(keys, '\r', { flag: 'a' })
  await host.printed('next: reboot')
  await screen.stop()
}

export function throughRelay(): void {
  const laptop = new Laptop()
  afterAll(() => laptop.remove())

  const scenario = oneLab({
    name: 'site-folder',
    places: [
      { kind: 'nat', hosts: 3, extras: ['laptop'] },
      { kind: 'public', hosts: 0, extras: ['cloud'] },
      { kind: 'nat', hosts: 0, extras: ['travelling'] },
    ],
    image: imageIn(laptop.home, '0.0.0'),
    startAgents: false,
  })

  scenario('machines are followed and confirmed through a relay', async (lab) => {
    laptop.installBundle(bundle)
    laptop.machine = 'travelling'
    await laptop.downloadBase('1.0.0')
    const init = `muster init shop --machines 3 ${laptop.answers} --relay ${lab.locate('cloud').address}`
    await laptop.run(lab, `${init}; cd shop; muster iso; muster relay key >~/relay.keys`)
    await lab.spawn('cloud', ['muster', 'relay', '--keys', join(laptop.home, 'relay.keys')])
    const hosts = lab.hosts.map(({ name }) => new LiveHost(lab, name, name === 'h3' ? 'empty' : 'windows'))
    for (const host of hosts) await host.boot(join(laptop.home, 'shop/out/muster.iso'))
    await confirmAtScreen(lab, hosts[0]!)
    const keys = join(laptop.home, 'keys')
    const waiting = await laptop.start(
      lab,
      `cd shop; ${atTerminal('muster kubeconfig --wait; echo exit $?', keys)}`,
    )
    await waiting.printed('Type "erase"')
    writeFileSync(keys, 'erase\n')
    for (const host of hosts) {
      await host.printed('next: reboot')
      await host.powerOff()
      await host.bootFromDisk()
    }
    expect(await waiting.printed(/exit \d/, 300_000)).toMatch(/Keep `muster connect` running[^]*exit 0/)
    const connect = await laptop.start(lab, 'cd shop; muster connect')
    await connect.printed('KUBECONFIG')
    expect(await laptop.kubectlNodes(lab)).toHaveLength(3)
    await connect.stop()
    await lab.exec('cloud', ['ip', 'link', 'set', 'eth0', 'down'])
  })

  scenario('commands on the LAN outlast a rotation and a server', async (lab) => {
    laptop.machine = 'laptop'
    await laptop.run(lab, 'cp -a shop outdated; cd shop; muster token rotate; muster kubeconfig --merge')
    const address = /server: https:\/\/(.*):6443/.exec(
      readFileSync(join(laptop.home, '.kube/config'), 'utf8'),
    )?.[1]
    await lab.cutPower(lab.locations.find((each) => each.address === address)!.name)
    await laptop.run(lab, 'cd shop; rm nodes.json; muster kubeconfig --merge')
    await expect.poll(() => laptop.kubectlNodes(lab), { timeout: 60_000, interval: 2_000 }).toHaveLength(3)
    expect(await laptop.run(lab, 'cd outdated; muster status', 1)).toContain('ERR_SITE_TOKEN')
  })

  scenario('mDNS finds the site if a firewall drops the replies of the beacons', async (lab) => {
    const rules =
      'table inet desktop { chain input { type filter hook input priority 0; udp dport != 5353 drop; }; }'
    expect(await lab.exec('laptop', ['nft', rules])).toMatchObject({ code: 0 })
    expect(await laptop.run(lab, 'cd shop; rm nodes.json; muster get nodes')).toContain('control-plane')
  })
}
