// Proves what a rehearsal cannot: pods and volumes on the image's own kernel, with cgroup v2 and the initrd's mounts.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { gateway } from '../../src/lab/addresses.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { patience } from '../../src/lab/vm/up.ts'
import { atGateway } from '../lab/support/registry.ts'
import { moreRows, writeLedger } from '../lab/whole/ledger.ts'
import { login, startRegistry } from '../support/registry.ts'
import { networkFile, patientOwner, withWorker, writeKubernetesTree } from './support/emulated-worker.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const owner = patientOwner('worker')
const muster = (words: string): Promise<string> => owner.on('laptop', `muster ${words}`)

const registryPort = 5_000
const registryHost = `${gateway.address4}:${registryPort}`

/** The site begins as a file with Kairos' keys. */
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
  - ${JSON.stringify(networkFile)}
  - path: /etc/rancher/k3s/registries.yaml
    content: '${JSON.stringify({ configs: { [registryHost]: { auth: login, tls: { insecure_skip_verify: true } } } })}'
`

it.skipIf(isSkipped)(`an emulated worker keeps every row of its pod${skipNote}`, async () => {
  await startServer()
  await withWorker(owner, async ({ vms, onWorker, step }) => {
    expect(await onWorker('stat --file-system --format=%T /sys/fs/cgroup')).toBe('cgroup2fs')
    expect(await onWorker('stat --file-system --format=%T /persist')).toBe('xfs')
    await onWorker('cd /var/lib/rancher; echo text >a; cp --reflink=always a b; rm a b')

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
  await writeKubernetesTree(owner)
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
  expect(await owner.on('laptop', 'kubectl get osrollout/os -o yaml')).not.toContain('pendingNodes')
}

async function rollOut(version: string): Promise<void> {
  await muster(`iso --base ${owner.home}/${version}/muster.base`)
  await muster('rollout start')
}
