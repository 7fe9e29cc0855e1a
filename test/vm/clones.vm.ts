// Proves that two clones of one qcow2 disk form a cluster with the addresses that Proxmox gives them, and keep those without
// its volume; and that a clone of a disk that has booted does not.
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { machineMac } from '../../src/lab/vm/addresses.ts'
import { shortListening } from '../../src/lab/cloud-config.ts'
import { etcdPatience, patience } from '../../src/lab/vm/up.ts'
import { testImageKey } from '../support/image-key.ts'
import { proxmoxSeed } from '../support/seed.ts'
import { watchConsole } from './support/console.ts'
import { isoOf } from './support/images.ts'
import { mustExec, reached, vmUntil, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const site = `#cloud-config
muster:
  token: ${newNetwork({ name: 'clones' }).token}
  admission: open
  bootstrap:
    expect: 2
${shortListening(2)}${etcdPatience}${patience}`

it.skipIf(isSkipped)(`two clones of a template form a cluster${skipNote}`, async () => {
  const base = join(dirname(isoOf('a')), 'muster.base')
  // Without DHCP, a machine has no other address than that of its volume.
  await withVms(
    { name: 'clones', nodes: 2, iso: '', start: false, network: 'link-local', memoryMiB: 1_024 },
    async (lab) => {
      const at = (name: string): string => join(lab.state.directory, name)
      const flags = [
        '--base',
        base,
        '--signing-key',
        testImageKey(),
        '--config',
        '-',
        '--out',
        at('out'),
        '--disk',
        'qcow2',
        '--kernel-arguments',
        'site=clones',
      ]
      execFileSync(process.execPath, ['src/cli/main.ts', 'iso', ...flags], { input: site })
      const clone = (from: string, name: string, size: string): string => {
        execFileSync('qemu-img', [
          'create',
          '-q',
          '-f',
          'qcow2',
          '-F',
          'qcow2',
          '-b',
          from,
          at(`${name}.qcow2`),
          size,
        ])
        return at(`${name}.qcow2`)
      }
      for (const { name, index } of lab.machines) {
        const files = proxmoxSeed(
          `vm${index}`,
          machineMac(index),
          `192.0.2.1${index}`,
          '192.0.2.1',
          '192.0.2.53',
        )
        // As on its config drives, which know cards only as eth0, eth1, …
        if (index === 2) files['network-config'] = files['network-config']!.replace(/.*mac_address.*\n/, '')
        mkdirSync(at(`seed${index}`))
        for (const [file, text] of Object.entries(files)) writeFileSync(at(`seed${index}/${file}`), text)
        const seed = at(`seed${index}.iso`)
        execFileSync(
          'xorriso',
          ['-as', 'mkisofs', '-quiet', '-R', '-V', 'cidata', '-o', seed, at(`seed${index}`)],
          { stdio: 'ignore' },
        )
        await lab.start(name, {
          disk: clone(at('out/muster.qcow2'), name, index === 1 ? '16G' : '100G'),
          seed,
          chipset: index === 1 ? 'q35' : 'pc',
        })
      }
      const machines = await reached(lab, 'active', 400)
      expect(new Set(machines.map(({ status }) => status?.plan?.clusterId)).size).toBe(1)

      const facts = async (name: string): Promise<string[]> => {
        const script = `uname -n; ip -4 -o address show scope global | grep -o '192[^ ]*/24'; ip -4 route show default | cut -d' ' -f3
grep -o site=clones /proc/cmdline; findmnt -no FSTYPE /persist; df -BG --output=size /persist | tail -n 1 | tr -d ' G'
cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub; systemctl --failed --no-legend`
        return (await mustExec(lab, name, ['sh', '-c', script])).trim().split('\n')
      }
      const [one, two] = [await facts('m1'), await facts('m2')]
      expect(one.slice(0, 5)).toEqual(['vm1', '192.0.2.11/24', '192.0.2.1', 'site=clones', 'xfs'])
      expect(two.slice(0, 2)).toEqual(['vm2', '192.0.2.12/24'])
      expect([Number(one[5]) < 16, Number(two[5]) > 80, one.length]).toEqual([true, true, 8])
      expect(one.slice(6).filter((line) => two.includes(line))).toEqual([])

      await mustExec(lab, 'm2', ['bootctl', 'set-oneshot', 'muster-recovery.efi'])
      for (const name of ['m1', 'm2']) await mustExec(lab, name, ['sync'])
      await lab.cutAll()
      await lab.start('m1', { disk: clone(at('m1.qcow2'), 'same', '16G') })
      for (const slot of ['muster-recovery', 'muster-a']) {
        const shows = watchConsole(lab, 'm2')
        await lab.start('m2', { disk: clone(at('m1.qcow2'), 'copy', '16G') })
        expect(await shows(/ERR_CLONED_DISK|handing over/)).toMatch(
          new RegExp(`${slot} of .*ERR_CLONED_DISK`, 's'),
        )
        await lab.cut('m2')
      }
      await vmUntil(
        lab,
        'the original has its address',
        200,
        async () => String(await facts('m1').catch(() => [])) === String(one) || undefined,
      )
    },
  )
})
