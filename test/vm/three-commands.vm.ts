// Proves the README's first commands on real firmware, kernels and disks. An ordinary user who has only the tarball and a
// base image gets to kubectl without typing an address, although one machine has Windows. Then a newer base upgrades the site.
import { execFileSync } from 'node:child_process'
import { appendFileSync, copyFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { etcdPatience, patience } from '../../src/lab/vm/up.ts'
import { signingKey } from '../../src/os/image/signing.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { createNetLab } from '../support/netns.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf, versionOf } from './support/images.ts'
import { LanLaptop } from './support/lan-laptop.ts'
import { mustExec, reached, vmUntil, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const windows = `label: gpt
size=100M, type=C12A7328-F81F-11D2-BA4B-00A0C93EC93B, name="EFI system partition"
size=16M, type=E3C9E316-0B5C-4DB8-817D-F92DF00215AE, name="Microsoft reserved partition"
type=EBD0A0A2-B9E5-4433-87C0-68B6B72699C7, name="Basic data partition"`

const machines = ['m1', 'm2']

it.skipIf(isSkipped)(
  `three commands lead to kubectl, and a newer base upgrades the site${skipNote}`,
  async () => {
    using home = scratchDirectory(join(tmpdir(), 'muster-laptop-'))
    await using network = await createNetLab('laptop', [{}])
    const at = (name: string): string => join(home.path, name)
    const download = (name: 'a' | 'b-from-base'): string => {
      copyFileSync(join(dirname(isoOf(name)), 'muster.base'), at(`${name}.base`))
      return `~/${name}.base`
    }
    const laptop = new LanLaptop(network.host(0), home.path)
    copyFileSync(join(await providePodTools(console.log), 'kubectl'), at('bin/kubectl'))

    await laptop.run('muster init shop --machines 2 --ssh-key none')
    // Emulated machines cannot keep the usual timers.
    appendFileSync(at('shop/site.yaml'), etcdPatience + patience)
    await laptop.run(`cd shop; muster iso --base ${download('a')}`)

    const options = { name: 'shop', nodes: 2, iso: at('shop/out/muster.iso'), memoryMiB: 1_024, start: false }
    await withVms({ ...options, inject: async () => {} }, async (lab) => {
      const { disk } = lab.paths('m2')
      execFileSync('sfdisk', ['--quiet', '--no-reread', '--no-tell-kernel', disk], { input: windows })
      await laptop.plugInto(lab)
      for (const name of machines) await lab.start(name)
      const confirm = async (): Promise<void> => {
        const hint = (): string | undefined =>
          /Windows.*`(muster install confirm .*?)`/.exec(laptop.screen)?.[1]
        const command = await vmUntil(lab, 'a machine asks before it erases Windows', 300, hint)
        expect(String(execFileSync('sfdisk', ['--dump', disk]))).toContain('Basic data partition')
        await laptop.run(`cd shop; ${command} --yes`)
      }
      await Promise.all([laptop.run('cd shop; muster kubeconfig --wait'), confirm()])

      const check = async (version: string): Promise<void> => {
        // `kubeconfig --wait` does not wait long for a worker.
        await reached(lab, 'ready', 360)
        // The double of k3s has no API discovery.
        const nodes = await laptop.run('kubectl get --raw /api/v1/nodes')
        for (const name of machines) {
          const read = (path: string): Promise<string> => mustExec(lab, name, ['sh', '-c', `cat ${path}`])
          expect(nodes).toContain(`"${(await read('/proc/sys/kernel/hostname')).trim()}"`)
          expect(await read('/etc/os-release')).toContain(`IMAGE_VERSION=${version}\n`)
          const { publicPem } = signingKey(at('shop/secrets/image.key'), false)
          expect(await read('/usr/lib/muster/image-keys/*')).toBe(publicPem)
        }
      }
      await check(versionOf('a'))
      await laptop.run(`cd shop; muster iso --base ${download('b-from-base')}; muster rollout start`)
      await check(versionOf('b-from-base'))
    })
  },
  7_200_000 * timeFactor,
)
