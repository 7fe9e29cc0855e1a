// Proves that k3s does not run without a disk of /etc/fstab that may hold its data.
import { expect, it, onTestFinished } from 'vitest'
import { k3sWhereAllowed } from '../../../src/components/without-k3s.ts'
import { DirectoryMachine } from './directory-machine.ts'

const ofPersist = '30 1 8:6 /var/lib/rancher /var/lib/rancher rw - ext4 /dev/sda6 rw\n'

it.each([
  ['/data', 'defaults', true],
  [String.raw`/my\040data`, 'defaults', true],
  ['/var/lib/rancher', 'defaults', true],
  ['/data', 'nofail', false],
  ['/data', 'x-systemd.automount', false],
  ['/data', '_netdev', false],
])('%s with %s: k3s waits if it goes missing: %s', async (target, options, waits) => {
  const machine = new DirectoryMachine('installed')
  onTestFinished(() => machine.remove())
  machine.file('/etc/fstab', `LABEL=data ${target} ext4 ${options} 0 2\n`)
  const boot = async (hasDisk: boolean): Promise<boolean> => {
    const ofDisk = hasDisk ? `31 1 8:17 / ${target} rw - ext4 /dev/sdb1 rw\n` : ''
    machine.file('/proc/self/mountinfo', ofPersist + ofDisk)
    const k3s = k3sWhereAllowed({ observe: async () => ({}) } as never, { enabled: true, root: machine.root })
    return (await k3s.observe()).off === 'DataDiskUnavailable'
  }
  expect([await boot(false), await boot(true), await boot(false), await boot(true)]).toEqual([
    false,
    false,
    waits,
    false,
  ])
})
