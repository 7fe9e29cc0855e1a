// Proves that a configuration means the same as on Kairos, and that files that the boot had read before are reread.
import { execFileSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { imageAccounts } from '../../../src/os/image/image-accounts.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine()
})
afterEach(() => machine.remove())

const configure = (text: string): void => machine.file('/config/cloud-config/10_site.yaml', text)

it('a configuration that Kairos has written anew means the same', async () => {
  configure(`stages:
  boot:
    - files:
        - {path: /srv/a, permissions: 420, ownerstring: "", content: a}
        - {path: /srv/b, permissions: 384, ownerstring: "daemon:daemon", content: b}
      timesyncd: {NTP: 192.0.2.2}
      dns: {search: [example.org]}
    - {timesyncd: {FallbackNTP: 192.0.2.3}}
`)
  const { problems } = await applyEarly(machine)
  expect([machine.mode('/srv/a'), machine.mode('/srv/b')]).toEqual([0o644, 0o600])
  expect(machine.read('/etc/systemd/timesyncd.conf.d/50-muster.conf')).toBe(
    '[Time]\nNTP=192.0.2.2\nFallbackNTP=192.0.2.3\n',
  )
  expect(existsSync(join(machine.root, 'etc/resolv.conf'))).toBe(false)
  expect(problems).toMatchObject([{ severity: 'warning', where: 'stages.boot.0.dns' }])
})

it('files that the boot has read before are read again', async () => {
  configure(`write_files:
  - {path: /etc/fstab, content: "LABEL=data /data ext4 defaults 0 2\\n"}
  - {path: /etc/sysctl.d/90-kubelet.conf, content: "kernel.panic=10\\n"}
  - {path: /etc/modules-load.d/nbd.conf, content: "nbd\\n"}
`)
  await applyEarly(machine)
  expect(machine.ran).toEqual([
    ['systemctl', 'daemon-reload'],
    ['/bin/sh', '-c', expect.stringContaining('local-fs.target.requires')],
    ['systemctl', 'start', '--no-block', 'remote-fs.target'],
    ['/lib/systemd/systemd-modules-load'],
    ['/lib/systemd/systemd-sysctl'],
  ])
})

it.each([
  ['/etc/systemd/timesyncd.conf', 'try-restart --no-block systemd-timesyncd'],
  ['/etc/systemd/journald.conf.d/site.conf', 'try-restart --no-block systemd-journald'],
  ['/etc/tmpfiles.d/site.conf', 'systemd-tmpfiles --create'],
  ['/etc/udev/rules.d/70-site.rules', 'udevadm control --reload\nudevadm trigger'],
  ['/usr/local/share/ca-certificates/site.crt', 'update-ca-certificates'],
])('%s takes effect in the boot that writes it', async (path, command) => {
  configure(`write_files: [{path: ${path}, content: "# site"}]`)
  await applyEarly(machine)
  expect(machine.ran.map((words) => words.join(' ')).join('\n')).toContain(command)
})

it('reads a mode as a decimal number where its digits make no sense as one', async () => {
  const modes = {
    484: 0o744,
    320: 0o500,
    360: 0o550,
    457: 0o711,
    500: 0o500,
    400: 0o400,
    200: 0o200,
    '"320"': 0o320,
  }
  const entries = Object.keys(modes).map((mode, index) => `{path: /opt/${index}, permissions: ${mode}}`)
  configure(`write_files: [${entries.join()}]`)
  await applyEarly(machine)
  expect(entries.map((_, index) => machine.mode(`/opt/${index}`))).toEqual(Object.values(modes))
})

it('writes a file below a mount point after the mount, and others before it', async () => {
  configure(`write_files:
  - {path: /data/a, content: a}
  - {path: /etc/fstab, content: "LABEL=data /data ext4 defaults 0 2"}
  - {path: /database, content: b}
`)
  const present = (): boolean[] => ['data/a', 'database'].map((path) => existsSync(join(machine.root, path)))
  let atMount: boolean[] = []
  machine.programs.set(
    '/bin/sh -c #!/bin/sh\n# Starts the mount and swap units',
    () => void (atMount = present()),
  )
  await applyEarly(machine)
  expect([atMount, present()]).toEqual([
    [false, true],
    [true, true],
  ])
})

describe.skipIf(process.getuid?.() !== 0)('owners (only root can set them)', () => {
  const ownerOf = (path: string): string => {
    const { uid, gid } = statSync(join(machine.root, path))
    return `${uid}:${gid}`
  }

  it("new directories in a user's home belong to that user, and others to root", async () => {
    configure(`users: [{name: ops}]
write_files:
  - {path: /home/ops/.kube/site/config, owner: "ops:ops", permissions: "0600"}
  - {path: /etc/site/config, owner: "ops:ops"}
`)
    await applyEarly(machine)
    const paths = ['/home/ops/.kube', '/home/ops/.kube/site', '/home', '/etc/site']
    expect(paths.map(ownerOf)).toEqual(['1000:1000', '1000:1000', '0:0', '0:0'])
  })

  it('networkd and resolved can read their private files, and other users cannot', async () => {
    machine.file('/etc/group', imageAccounts.group)
    const paths = ['/etc/systemd/network/20-site.network', '/etc/systemd/resolved.conf.d/site.conf']
    configure(`write_files: [${paths.map((path) => `{path: ${path}, permissions: "0600"}`).join()}]`)
    await applyEarly(machine)
    expect(paths.map((path) => [ownerOf(path), machine.mode(path)])).toEqual([
      ['0:998', 0o640],
      ['0:990', 0o640],
    ])
  })
})

it('the image has the kernel parameters that protect-kernel-defaults demands', () => {
  const { text = '' } = rootfsFiles().find(({ path }) => path.includes('sysctl.d')) ?? {}
  const demanded = ['kernel.panic = 10', 'kernel.panic_on_oops = 1', 'vm.overcommit_memory = 1']
  expect(text.split('\n')).toEqual(expect.arrayContaining(demanded))
})

it.skipIf(!existsSync('/usr/bin/systemd-tmpfiles') || process.getuid?.() !== 0)(
  'systemd-tmpfiles leaves what the configuration wrote to /tmp (skipped without it, or without root)',
  () => {
    machine.file('/usr/lib/tmpfiles.d/tmp.conf', 'D /tmp 1777 root root -\n')
    for (const { path, text } of rootfsFiles()) machine.file(path, text)
    machine.file('/tmp/setup.sh', 'true')
    execFileSync('systemd-tmpfiles', [`--root=${machine.root}`, '--remove', '--boot'])
    expect(machine.read('/tmp/setup.sh')).toBe('true')
  },
)
