import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { startInBackground } from '../../../src/lab/background.ts'
import { clearLab } from '../../../src/lab/down.ts'
import { switchOf } from '../../../src/lab/hosts.ts'
import { enterBatch } from '../../../src/lab/namespaces.ts'
import { labHome } from '../../../src/lab/state.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { checkRows, committedRows, whileWriting } from '../../lab/whole/ledger.ts'
import { Owner } from '../../lab/whole/owner.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { cableTo } from '../support/lan-laptop.ts'
import { mustExec, vmUntil, withVms } from '../support/machines.ts'

// An emulated machine installs from the ISO, and joins a rehearsal's server as a worker. Emulated, a server is too slow.

/** The home directory and the rehearsal are removed after the file's tests. */
export function patientOwner(name: string): Owner {
  const owner = new Owner(name, 45)
  const dismissals = [labHome.directoryOf(name), owner.home].map(reapAfterThisProcess)
  afterAll(async () => {
    await clearLab(name)
    owner.remove()
    for (const dismiss of dismissals) dismiss()
  })
  return owner
}

export interface Worker {
  readonly vms: VmLab
  readonly onWorker: (script: string) => Promise<string>
  /** The client writes during the work. Then the worker must run this image, and have every row. */
  readonly step: (title: string, version: string, work: () => Promise<unknown>) => Promise<void>
}

/** Runs a test once the worker runs pods. */
export async function withWorker(owner: Owner, test: (worker: Worker) => Promise<void>): Promise<void> {
  const iso = join(owner.home, 'shop/out/muster.iso')
  await withVms(
    { name: owner.name, nodes: 1, iso, memoryMiB: 2_048, inject: async () => {} },
    async (vms) => {
      const onWorker = async (script: string): Promise<string> =>
        (await mustExec(vms, 'm1', ['sh', '-ec', script])).trim()
      const step = async (title: string, version: string, work: () => Promise<unknown>): Promise<void> => {
        const startedAt = performance.now()
        await whileWriting(owner.lab, () => work().then(() => writesAgain(owner, vms)), 5)
        await checkRows(owner.lab)
        expect(await onWorker('. /etc/os-release; echo $IMAGE_VERSION')).toBe(version)
        expect(await onWorker('systemctl --failed --no-legend')).toBe('')
        expect(await onWorker('cat /persist/var/lib/rancher/k3s/storage/*/rows')).toContain(
          committedRows(owner.lab).at(-1),
        )
        process.stdout.write(
          `${((performance.now() - startedAt) / 1_000).toFixed(0).padStart(5)} s  ${title}\n`,
        )
      }
      await connect(owner, vms)
      await vmUntil(vms, 'the worker runs pods', 400, async () => {
        const status = await owner.on('h1', 'kubectl get pods --all-namespaces')
        return status.match(/svclb-ledger\S* +1\/1/g)?.length === 2 || undefined
      })
      await owner.on('h1', 'kubectl -n ledger annotate pvc rows muster/backup-pause=2m')
      await test({ vms, onWorker, step })
    },
  )
}

/** After a reboot, an emulated worker takes much longer to run its pods than a host of the lab. */
async function writesAgain({ lab }: Owner, vms: VmLab): Promise<void> {
  const before = committedRows(lab).length
  await vmUntil(
    vms,
    'the application takes a row',
    240,
    () => committedRows(lab).length > before || undefined,
  )
}

async function connect(owner: Owner, vms: VmLab): Promise<void> {
  const { state } = owner.lab
  await enterBatch(switchOf(state), 'tuntap add cable mode tap\nlink set cable master lab0 up\n')
  const cable = ['qemu-system-x86_64', ...(await cableTo(vms, 'cable'))]
  await startInBackground(switchOf(state), cable, join(state.directory, 'cable.log'))
}
