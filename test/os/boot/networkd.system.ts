// Proves with a real systemd-networkd what the network gives to a machine: a site's own file wins whatever its name is,
// two cards with DHCP have an order, search domains of a DHCP server stay outside, and links of k3s are left alone.
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { canNetns } from '../../support/netns.ts'
import { skipNote } from '../../support/skip-note.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { DirectoryMachine } from './directory-machine.ts'

const program = '/lib/systemd/systemd-networkd'
const lacking = !canNetns ? 'network namespaces need root' : existsSync(program) ? '' : 'no systemd-networkd'

/** As people write it: a name without a number, and a mode that is for root alone. */
const site = `#cloud-config
stages:
  initramfs:
    - files:
        - path: /etc/systemd/network/config.network
          permissions: 0600
          content: |
            [Match]
            Name=en*
            [Network]
            Address=10.9.0.55/24
            Gateway=10.9.0.1
        - path: /etc/systemd/network/00-all.network
          content: |
            [Match]
            Name=cni*
            [Network]
            Address=10.9.1.1/24
`

/** What a namespace needs for a networkd of its own; `$1` has its settings. */
const prepare = `
mount -t tmpfs run /run
mkdir -p /run/systemd/network /run/systemd/netif/links /run/systemd/netif/leases /run/systemd/netif/lldp
chown -R systemd-network: /run/systemd/netif
mount -t sysfs -o ro sys /sys
mount --bind "$1/etc/systemd/network" /etc/systemd/network
`

/** Two DHCP servers, one for each card, that name a search domain. */
const server = `${prepare}
exec ${program} 2>/dev/null
`

const machineScript = `
mount --make-rprivate /
unshare -n -m sh -c '${server}' server "$1/server" & server=$!
${prepare}
mount --bind "$1/usr/lib/systemd/network" /usr/lib/systemd/network
cp "$1"/run/systemd/network/* /run/systemd/network
sleep 0.5
for n in 1 2; do
  ip link add eth$n address 02:00:00:00:00:0$n type veth peer name peer$n
  ip link set peer$n netns $server
done
ip link add eno1 type veth peer name other
ip link set other up
ip link add cni0 type bridge
${program} 2>/dev/null &
for second in $(seq ${30 * timeFactor}); do
  [ "$(ip -4 route show default | wc -l)" = 3 ] && break
  sleep 1
done
ip -4 route show default
ip -4 address show dev cni0
grep -h ^DOMAINS= /run/systemd/netif/links/*
`

it.skipIf(lacking !== '')(
  `a machine with four links${skipNote(lacking)}`,
  async () => {
    const machine = new DirectoryMachine()
    machine.file('/etc/group', readFileSync('/etc/group', 'utf8'))
    try {
      for (const number of [1, 2]) {
        // The second is the first in the machine.
        machine.card(`eth${number}`, `02:00:00:00:00:0${number}`, `pci0000:00/0000:00:0${9 - number}.0`)
        machine.file(
          `/server/etc/systemd/network/${number}.network`,
          `[Match]
Name=peer${number}
[Network]
Address=10.1.${number}.1/24
DHCPServer=yes
[DHCPServer]
EmitRouter=yes
SendOption=15:string:wildcard.example
`,
        )
      }
      for (const { path, text } of rootfsFiles()) if (path.includes('/network/')) machine.file(path, text)
      machine.file('/config/cloud-config/20.yaml', site)
      await applyEarly(machine)
      // Every link of a test has a kind, and the default is for physical ones.
      for (const directory of ['usr/lib', 'run'].map((top) => join(machine.root, top, 'systemd/network')))
        for (const name of readdirSync(directory)) {
          const file = join(directory, name)
          writeFileSync(file, readFileSync(file, 'utf8').replace('Kind=!*', ''))
        }
      const apart = ['-n', '-m', '-p', '-f', '--kill-child', '--mount-proc']
      const said = execFileSync('unshare', [...apart, 'sh', '-c', machineScript, 'machine', machine.root], {
        encoding: 'utf8',
      })
      const routes = said.split('\n').filter((line) => line.startsWith('default'))
      expect(routes.map((line) => line.replace(/ src \S+/, '').trim())).toEqual([
        'default via 10.9.0.1 dev eno1 proto static',
        'default via 10.1.2.1 dev eth2 proto dhcp metric 1025',
        'default via 10.1.1.1 dev eth1 proto dhcp metric 1026',
      ])
      expect(said).not.toContain('10.9.1.1')
      expect(said).toContain('DOMAINS=')
      expect(said).not.toContain('wildcard.example')
    } finally {
      machine.remove()
    }
  },
  60_000 * timeFactor,
)
