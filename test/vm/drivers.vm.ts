// Proves that an image with all extensions boots under Secure Boot: the modules that its build has compiled load, and
// one without a signature does not. The machine mounts a share of NFS-Ganesha, and keeps a ZFS pool across a reboot.
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePort } from '../../src/lab/vm/free-port.ts'
import { forwardedAddress } from '../../src/lab/vm/qemu.ts'
import { isoOf } from './support/images.ts'
import { mustExec, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { becomesGood, restart } from './support/slots.ts'

it.skipIf(isSkipped)(
  `compiled modules load under Secure Boot, and an NFS share mounts${skipNote}`,
  async () => {
    const options = {
      name: 'drivers',
      nodes: 1,
      iso: isoOf('drivers'),
      k3s: false,
      secureBoot: true,
      start: false,
    }
    await withVms({ ...options, memoryMiB: 1_536, dataDiskBytes: [2 ** 28] }, async (lab) => {
      const inMachine = async (script: string): Promise<string> =>
        (await mustExec(lab, 'm1', ['sh', '-ec', script])).trim()
      const port = await freePort()
      startNfsServer(lab.state.directory, port)
      await lab.start('m1', { hostPorts: { forwarded: port, ssh: await freePort() } })
      await becomesGood(lab, 'm1', 'drivers', 2, 400)
      expect(await inMachine('cat /sys/kernel/security/lockdown; systemctl --failed --no-legend')).toBe(
        'none [integrity] confidentiality',
      )

      await inMachine(
        'zpool create -m /mnt/pool pool /dev/disk/by-id/*data1; echo row >/mnt/pool/row; zpool sync',
      )
      const hostId = Number.parseInt(await inMachine('head -c 8 /etc/machine-id'), 16)
      expect(await inMachine('zdb -l /dev/disk/by-id/*data1-part1')).toContain(`hostid: ${hostId}\n`)
      // The kernel has accepted the module by the time that it looks for its card.
      expect(await inMachine('modprobe nvidia 2>&1 || dmesg | grep NVRM')).toContain('No NVIDIA GPU found')
      const unsigned = `node -e 'process.stdout.write(require("fs").readFileSync(0).subarray(0, -1))' >/tmp/a.ko; insmod /tmp/a.ko 2>&1 || true`
      expect(await inMachine(`busybox xzcat /lib/modules/*/updates/dkms/spl.ko.xz | ${unsigned}`)).toContain(
        'Key was rejected',
      )
      await inMachine('modprobe -a i915 amdgpu')

      const share = `mkdir -p /mnt/share; mount -t nfs4 -o port=${port} ${forwardedAddress}:/share /mnt/share`
      expect(
        await inMachine(
          `${share}; mkdir /mnt/share/row; umount /mnt/share; ${share}; ls /mnt/share; umount /mnt/share`,
        ),
      ).toBe('row')

      const initiator = 'cat /etc/iscsi/initiatorname.iscsi; systemctl is-active iscsid'
      const expected = `InitiatorName=iqn.2005-03.org.open-iscsi:${await inMachine('cat /etc/machine-id')}\nactive`
      expect(await inMachine(`touch /var/lib/iscsi/mark; ${initiator}`)).toBe(expected)
      const { boots } = (await lab.status())[0]!.console
      await restart(lab, 'm1')
      await becomesGood(lab, 'm1', 'drivers', boots + 1, 400)
      expect(await inMachine(`cat /var/lib/iscsi/mark /mnt/pool/row; ${initiator}`)).toBe(`row\n${expected}`)
    })
  },
)

/** It keeps its files in memory, and listens only on loopback. */
function startNfsServer(directory: string, port: number): void {
  const at = (name: string): string => join(directory, `ganesha.${name}`)
  writeFileSync(
    at('conf'),
    `NFS_CORE_PARAM { Bind_addr = 127.0.0.1; NFS_Port = ${port}; Protocols = 4; Enable_UDP = false; Enable_NLM = false; Enable_RQUOTA = false; }
NFSv4 { Graceless = true; RecoveryRoot = "${directory}"; }
EXPORT { Export_Id = 1; Path = /share; Pseudo = /share; Access_Type = RW; Squash = None; SecType = sys; FSAL { Name = MEM; } }
`,
  )
  const server = spawn('ganesha.nfsd', ['-F', '-f', at('conf'), '-L', at('log'), '-p', at('pid')], {
    stdio: 'ignore',
  })
  onTestFinished(() => void server.kill('SIGKILL'))
}
