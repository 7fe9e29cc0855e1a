// Proves what a rehearsal cannot: pods and volumes on the image's own kernel, with cgroup v2 and the initrd's mounts. An
// emulated machine installs from the ISO, and joins a rehearsal's server as a worker. Emulated, a server is too slow.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { address4Of, gateway } from '../../src/lab/addresses.ts'
import { startInBackground } from '../../src/lab/background.ts'
import { clearLab } from '../../src/lab/down.ts'
import { provideK3s } from '../../src/lab/host-programs.ts'
import { switchOf } from '../../src/lab/hosts.ts'
import { enterBatch } from '../../src/lab/namespaces.ts'
import { addUpstream } from '../../src/lab/os/layer.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { labHome } from '../../src/lab/state.ts'
import { patience } from '../../src/lab/vm/up.ts'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { atGateway } from '../lab/support/registry.ts'
import { checkRows, committedRows, moreRows, whileWriting, writeLedger } from '../lab/whole/ledger.ts'
import { Owner } from '../lab/whole/owner.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { login, startRegistry } from '../support/registry.ts'
import { cableTo } from './support/lan-laptop.ts'
import { mustExec, vmUntil, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const owner = new Owner('worker', 45)
const muster = (words: string): Promise<string> => owner.on('laptop', `muster ${words}`)
const kubectl = (words: string): Promise<string> => owner.on('h1', `kubectl -n ledger ${words}`)

const registryPort = 5_000
const registryHost = `${gateway.address4}:${registryPort}`

/** The site begins as a file with Kairos' keys. The emulated machine takes an address of the rehearsal's network. */
const kairosFile = `#cloud-config
k3s: { enable: true }
install:
  grub_options: { extra_cmdline: mitigations=off }
  extra-dirs-rootfs: [/data]
  extra-partitions: [{ name: spare, size: 64, fs: ext3 }]
stages:
  provider-kairos.bootstrap.after.k3s-ready: [{ commands: [touch /data/k3s-was-ready] }]
muster:
${patience}  k3s: { evict_after: 30m }
write_files:
  - path: /etc/systemd/network/10-emulated.network
    content: |
      [Match]
      Driver=virtio_net
      [Network]
      Address=${address4Of(100)}/24
      Gateway=${gateway.address4}
  - path: /etc/rancher/k3s/registries.yaml
    content: '${JSON.stringify({ configs: { [registryHost]: { auth: login, tls: { insecure_skip_verify: true } } } })}'
`

const dismissals = [labHome.directoryOf(owner.name), owner.home].map(reapAfterThisProcess)
afterAll(async () => {
  await clearLab(owner.name)
  owner.remove()
  for (const dismiss of dismissals) dismiss()
})

it.skipIf(isSkipped)(`an emulated worker keeps every row of its pod${skipNote}`, async () => {
  await startServer()
  const iso = join(owner.home, 'shop/out/muster.iso')
  const options = { name: 'worker', nodes: 1, iso, memoryMiB: 2_048, inject: async () => {} }
  await withVms(options, async (vms) => {
    const onWorker = async (script: string): Promise<string> =>
      (await mustExec(vms, 'm1', ['sh', '-ec', script])).trim()
    const step = async (title: string, version: string, work: () => Promise<unknown>): Promise<void> => {
      const startedAt = performance.now()
      await whileWriting(owner.lab, work, 5)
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
    await connect(vms)
    await vmUntil(vms, 'the worker runs pods', 400, async () => {
      const status = await owner.on('h1', 'kubectl get pods --all-namespaces')
      return status.match(/svclb-ledger\S* +1\/1/g)?.length === 2 || undefined
    })
    expect(await onWorker('stat --file-system --format=%T /sys/fs/cgroup')).toBe('cgroup2fs')
    expect(await onWorker('stat --file-system --format=%T /persist')).toBe('xfs')
    await onWorker('cd /var/lib/rancher; echo text >a; cp --reflink=always a b; rm a b')
    await kubectl('annotate pvc rows muster/backup-pause=2m')

    await step('a move to the worker', '1.0.0', async () =>
      muster(`volume move ledger/rows --yes --to ${await onWorker('uname -n')}`),
    )
    await step('a backup', '1.0.0', () => muster('volume backup ledger/rows'))
    expect
      .soft(await onWorker('cat /proc/cmdline; blkid; ls /data'))
      .toMatch(/mitigations=off[^]*TYPE="ext3"[^]*k3s-was-ready/)
    await step('an OS upgrade from Kubernetes', '1.1.0', () => choose('1.1.0'))
    await step('a failed upgrade', '1.1.0', () => expect(rollOut('1.2.0')).rejects.toThrow(/halted/i))
    expect(vms.console('m1')).toContain('the image cannot be mounted')
    await step('a power cut', '1.1.0', () => moreRows(owner.lab).then(() => vms.restart('m1')))
  })
})

/** The images carry upstream Kubernetes. The last one fails to boot, but only on a kernel of its own. */
async function startServer(): Promise<void> {
  await owner.install()
  const k3s = await provideK3s({ pods: true }, console.log)
  assert.ok(k3s.kind === 'pods')
  const tree = join(owner.home, 'tree')
  await addUpstream(tree, k3s.command, k3s.kubernetes)
  for (const version of ['1.0.0', '1.1.0']) await owner.buildBase(version, '--tree tree')
  await owner.buildBase('1.2.0', '--tree tree --kernel-arguments module_blacklist=squashfs')
  writeFileSync(join(owner.home, 'kairos.yaml'), kairosFile)
  await owner.run(
    'muster init shop --from kairos.yaml --machines 1 --ssh-key id.pub --erase ask --base 1.0.0/muster.base',
  )
  writeLedger(join(owner.home, 'shop/ledger'), '1.0.0')
  await owner.run(`cd shop
    muster app build ledger
    muster iso --app out/ledger-1.0.0.app
    muster lab rehearse --name ${owner.name}`)
}

async function connect(vms: VmLab): Promise<void> {
  const { state } = owner.lab
  await enterBatch(switchOf(state), 'tuntap add cable mode tap\nlink set cable master lab0 up\n')
  const cable = ['qemu-system-x86_64', ...(await cableTo(vms, 'cable'))]
  await startInBackground(switchOf(state), cable, join(state.directory, 'cable.log'))
}

async function choose(version: string): Promise<void> {
  await using registry = await startRegistry({
    address: gateway.address4,
    port: registryPort,
    enter: atGateway(owner.lab),
  })
  const image = `${registryHost}/os:${version}`
  const object = {
    apiVersion: 'muster.internal/v1',
    kind: 'Rollout',
    metadata: { name: 'os' },
    spec: { image },
  }
  await owner.on(
    'laptop',
    `PATH=$PATH:${await providePodTools(console.log)}
    muster iso --base ${owner.home}/${version}/muster.base
    DOCKER_CONFIG=${registry.dockerConfig} muster image push oci:${image} --image out/muster.iso
    muster rollout delegate --repository oci:${registryHost}/os
    muster kubeconfig --wait
    echo '${JSON.stringify(object)}' | kubectl apply -f -
    kubectl wait osrollout/os --for=condition=Ready --timeout=40m`,
  )
}

async function rollOut(version: string): Promise<void> {
  await muster(`iso --base ${owner.home}/${version}/muster.base`)
  await muster('rollout start')
}
