// Boots the manual's examples of a bond with a VLAN, and of Wi-Fi. The two machines reach each other only through both:
//
//   m1: bond0 ─ vlan20 ═══ switch ═══ [ vlan ─ bridge with DHCP ─ access point ] ))) wlan0 :m2
//
// The part in brackets is a network namespace of m2, with its cable and one of two simulated radios.
import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { machineMac } from '../../src/lab/vm/addresses.ts'
import { watchConsole } from './support/console.ts'
import { isoOf } from './support/images.ts'
import { installFromHere } from './support/installed-lab.ts'
import { reached } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { shell, steppedLab } from './support/stepped-lab.ts'

const manual = readFileSync(new URL('../../docs/guides/machine.md', import.meta.url), 'utf8')
const example = (heading: string) => manual.split(`### ${heading}\n`)[1]!.split(/```(?:yaml)?\n/)[1]!
const password = 'correct horse battery'

const router = `udevadm settle
card=$(ip -o link | grep '${machineMac(2)}' | grep -oE '\\ben[a-z0-9]+' | head -n 1)
[ -n "$card" ] || exit 0
modprobe mac80211_hwsim radios=2
ip netns add router
ip link set $card netns router
iw phy phy1 set netns name router
ip -n router link add br0 up type bridge mcast_snooping 0
ip -n router link set $card up
ip -n router link add link $card name tagged up master br0 type vlan id 20
ip -n router address add 10.79.0.254/24 dev br0
printf 'interface br0\\nstart 10.79.0.1\\nend 10.79.0.9\\noption subnet 255.255.255.0\\nlease_file /run/leases\\n' >/run/udhcpd.conf`

describe.skipIf(isSkipped)(`a bond, a VLAN and Wi-Fi${skipNote}`, () => {
  const more = `${example('A bond and a VLAN')}${example('Wi-Fi')}stages: ${JSON.stringify({ boot: [{ commands: [router] }] })}\n`
  const lab = steppedLab('links', () => ({ nodes: 2, iso: isoOf('wifi'), k3s: false, more }))
  const accessPoint = async (security: string, passphrase: string) => {
    const shows = watchConsole(lab, 'm2')
    await shell(
      lab,
      'm2',
      `systemctl stop access-point || true
printf 'interface=wlan1\\nbridge=br0\\nssid=Shop floor\\nhw_mode=g\\nchannel=1\\nwpa=2\\nrsn_pairwise=CCMP\\nieee80211w=1\\nwpa_key_mgmt=${security}\\nwpa_passphrase=${passphrase}\\n' >/run/hostapd.conf
systemd-run --collect --unit access-point ip netns exec router sh -c 'busybox udhcpd /run/udhcpd.conf; exec hostapd /run/hostapd.conf'`,
    )
    return shows
  }
  const pingAcross = async () => {
    const [, address] = /inet ([\d.]+)/.exec(await shell(lab, 'm2', 'ip -4 address show muster0'))!
    await shell(lab, 'm1', `ping -c 3 -w 300 ${address}`)
  }

  it('says on the console that the network is missing, and that the password is wrong', async () => {
    installFromHere(lab, isoOf('wifi'))
    const shows = watchConsole(lab, 'm2')
    await lab.start('m2')
    await shows(/wi-fi: wlan0: searching/)
    await accessPoint('WPA-PSK', 'another password')
    expect(await shows(/wi-fi: wlan0: (connected|.*wifi\.password)/)).not.toContain('wlan0: connected')
  })

  it('forms one cluster over WPA2', async () => {
    await (
      await accessPoint('WPA-PSK', password)
    )(/addresses: wlan0 10\.79/)
    const shows = watchConsole(lab, 'm1')
    await lab.start('m1', { hasTwoCards: true })
    await reached(lab, 'chartered', 240)
    expect(await shows(/addresses: .*10\.79.*\s/)).toMatch(/addresses: vlan20 10\.79\.0\.\d\s*$/m)
    await pingAcross()
  })

  it('goes on over WPA3, and over the other card of the bond', async () => {
    const active = 'cat /sys/class/net/bond0/bonding/active_slave'
    const before = await shell(lab, 'm1', `${active}; ip link set $(${active}) down`)
    await accessPoint('SAE', password)
    await pingAcross()
    expect(await shell(lab, 'm1', active)).not.toBe(before)
    expect(await shell(lab, 'm2', 'wpa_cli -i wlan0 status')).toContain('key_mgmt=SAE')
  })

  it('keeps the password from other users, the journal and the support bundle', async () => {
    const shown = await shell(
      lab,
      'm2',
      'stat -c %a /run/muster/wifi.conf; journalctl -u "muster*"; muster support /run/bundle; zcat -f /run/bundle',
    )
    expect(shown).toMatch(/^600\n[^]*"?ssid"?: "?Shop floor/)
    for (const form of [password, Buffer.from(password).toString('hex')]) expect(shown).not.toContain(form)
  })
})
