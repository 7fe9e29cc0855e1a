// Proves who decides about a link: the site's own files, whatever their names are, then the machine's order of its cards,
// and the image's default last. What a site has changed in the default of an older image still holds.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { defaultNetworkName } from '../../../src/os/boot/network-files.ts'
import { rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { DirectoryMachine } from './directory-machine.ts'

const leaveAloneName = '+muster-leave-alone.network'

const own = '/etc/systemd/network'
const made = '/run/systemd/network'
let machine: DirectoryMachine

/** Starts the machine with these files of its site. */
async function start(files: Readonly<Record<string, string>> = {}): Promise<void> {
  const list = Object.entries(files).map(([path, content]) => ({ path, content }))
  machine.file('/config/cloud-config/20.yaml', JSON.stringify({ hostname: 'here', write_files: list }))
  await applyEarly(machine)
}

const restarts = (): number =>
  machine.ran.filter((words) => words.includes('systemd-networkd.service')).length

beforeEach(() => {
  machine = new DirectoryMachine()
})
afterEach(() => machine.remove())

describe('the names of the files', () => {
  it('let every file of a site come before the default, and none before what belongs to k3s', () => {
    const names = [
      '00-all',
      '01-man',
      '10-static',
      '80-muster',
      '99-last',
      'Config',
      'config',
      'zzz',
      '_x',
      '-x',
    ]
    const sorted = [...names.map((name) => `${name}.network`), defaultNetworkName, leaveAloneName].toSorted()
    expect([sorted[0], sorted.at(-1)]).toEqual([leaveAloneName, defaultNetworkName])
    const inImage = rootfsFiles().filter(({ path }) => path.startsWith('/usr/lib/systemd/network/'))
    expect(inImage.map(({ path }) => path.split('/').at(-1))).toEqual([
      leaveAloneName,
      '~muster-wifi.network',
      defaultNetworkName,
    ])
  })
})

describe('a machine', () => {
  it('with one card needs nothing but the default', async () => {
    machine.card('eth0', '02:00:00:00:00:01', '1')
    await start()
    expect(() => machine.read(`${made}/~muster-001.network`)).toThrow('ENOENT')
  })

  it('with several has a metric for each, in the order of their places, and restarts networkd once', async () => {
    machine.card('eth0', '02:00:00:00:00:0a', '2')
    machine.card('eth1', '02:00:00:00:00:0b', '1')
    await start()
    const [first, second] = [1, 2].map((number) => machine.read(`${made}/~muster-00${number}.network`))
    expect(first).toMatch(/MACAddress=02:00:00:00:00:0b\n\n\[DHCPv4\]\nRouteMetric=1025\n/)
    expect(second).toMatch(/MACAddress=02:00:00:00:00:0a\n\n\[DHCPv4\]\nRouteMetric=1026\n/)
    expect(restarts()).toBe(1)
  })

  it('has the changes that its site made to the default of an older image', async () => {
    const addition = { [`${own}/80-muster.network.d/ntp.conf`]: '[Network]\nNTP=192.0.2.1\n' }
    await start(addition)
    expect(machine.read(`${made}/${defaultNetworkName}`)).toMatch(/DHCP=yes[^]*NTP=192\.0\.2\.1/)
    machine.card('eth0', '02:00:00:00:00:0a', '1')
    machine.card('eth1', '02:00:00:00:00:0b', '2')
    await start({ ...addition, [`${own}/${defaultNetworkName}.d/own.conf`]: '[DHCPv4]\nRouteMetric=7\n' })
    expect(machine.read(`${made}/~muster-002.network`)).toMatch(/RouteMetric=1026[^]*NTP=[^]*RouteMetric=7/)
  })

  it.each(['80-muster.network', defaultNetworkName])(
    'has no default that its site masks as %s',
    async (name) => {
      machine.card('eth0', '02:00:00:00:00:0a', '1')
      machine.card('eth1', '02:00:00:00:00:0b', '2')
      await start({ [`${own}/${name}`]: '' })
      expect(machine.read(`${made}/~muster-001.network`)).toBe('')
      const masked = name === defaultNetworkName ? `${own}/${name}` : `${made}/${defaultNetworkName}`
      expect(machine.read(masked)).toBe('')
      expect(restarts()).toBe(1)
    },
  )
})
