// The site that the emulated worker joins: the previous release has made its folder, its OS and its application.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { address4Of, gateway } from '../../../src/lab/addresses.ts'
import { provideK3s } from '../../../src/lab/host-programs.ts'
import { addUpstream } from '../../../src/lab/os/layer.ts'
import { patience } from '../../../src/lab/vm/up.ts'
import { releasedSource } from '../../lab/support/release.ts'
import { writeLedger } from '../../lab/whole/ledger.ts'
import type { Owner } from '../../lab/whole/owner.ts'
import { login } from '../../support/registry.ts'

export const registryPort = 5_000
export const registryHost: string = `${gateway.address4}:${registryPort}`

/** An entry of `write_files` that gives the emulated machine an address of the rehearsal's network. */
const networkFile = {
  path: '/etc/systemd/network/10-emulated.network',
  content: `[Match]\nDriver=virtio_net\n[Network]\nAddress=${address4Of(100)}/24\nGateway=${gateway.address4}\n`,
}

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

/** Starts its server in a rehearsal, on image 1.0.0. The owner is left with the command of the previous release. */
export async function startPreviousSite(owner: Owner): Promise<void> {
  await owner.install(releasedSource())
  await writeKubernetesTree(owner)
  await owner.buildBase('1.0.0', '--tree tree')
  writeFileSync(join(owner.home, 'kairos.yaml'), kairosFile)
  await owner.run(
    'muster init shop --from kairos.yaml --machines 1 --ssh-key id.pub --erase ask --base 1.0.0/muster.base',
  )
  writeLedger(join(owner.home, 'shop/ledger'), '1.0.0')
  // The lab is today's, because its processes outlive the owner's upgrade of the command.
  await owner.run(`cd shop
    muster app build ledger
    muster iso --app out/ledger-1.0.0.app
    ${process.execPath} ${resolve('src/cli/main.ts')} lab rehearse --name ${owner.name}`)
}

/** Gives the owner today's command, and two bases. 1.2.0 fails to boot, but only on a kernel of its own. */
export async function installToday(owner: Owner): Promise<void> {
  await owner.installTarball()
  await owner.buildBase('1.1.0', '--tree tree')
  await owner.buildBase('1.2.0', '--tree tree --kernel-arguments module_blacklist=squashfs')
}

/** Writes `tree`, which gives an image upstream Kubernetes. */
async function writeKubernetesTree({ home }: Owner): Promise<void> {
  const k3s = await provideK3s({ pods: true }, console.log)
  assert.ok(k3s.kind === 'pods')
  await addUpstream(join(home, 'tree'), k3s.command, k3s.kubernetes)
}
