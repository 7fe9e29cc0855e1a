// Proves that the roots of other distributions are normalised, completed or refused, and that extensions are checked.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync, gzipSync, zstdCompressSync } from 'node:zlib'
import { afterAll, describe, expect, it } from 'vitest'
import { planUsers } from '../../../src/os/boot/plan-users.ts'
import {
  addTools,
  busyboxOf,
  missingTools,
  toolSource,
} from '../../../src/os/image/distributions/debian-tools.ts'
import { dockerfileOf } from '../../../src/os/image/distributions/dockerfile.ts'
import { type ExtensionName, extensionNames } from '../../../src/os/image/distributions/extensions.ts'
import { families } from '../../../src/os/image/distributions/families.ts'
import { normalise } from '../../../src/os/image/distributions/normalise.ts'
import { parseKernelArguments } from '../../../src/os/image/kernel-arguments.ts'
import { provideRoot } from '../../../src/os/image/provide-root.ts'
import { checkContract, describeViolations } from '../../../src/os/image/root/contract.ts'
import type { Root } from '../../../src/os/image/root/root.ts'
import { rootComponents } from '../../../src/os/image/sbom/components.ts'
import { trimRoot } from '../../../src/os/image/root/left-out.ts'
import { networkInitrd } from '../../../src/os/image/stages/network-initrd.ts'
import { checkAccounts } from '../../../src/os/image/unusable-content.ts'
import type { NewEntry } from '../../../src/system/tar.ts'
import { muster } from '../../cli/fake-agent.ts'
import {
  archive,
  efiProgram,
  elfHeader,
  file,
  folder,
  rootOf,
  symlink,
  tinyModules,
  tinyRoot,
} from '../../support/tiny-root.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-distributions-'))
afterAll(() => rmSync(directory, { recursive: true }))

const nothing = /^$/
const units = 'usr/lib/systemd/system'
const altered = (without: RegExp, ...more: readonly NewEntry[]): NewEntry[] => [
  ...tinyRoot.filter(({ path }) => !without.test(path)),
  ...more,
]
const program = (path: string): NewEntry => file(path, elfHeader(), 0o755)
const textOf = (root: Root, path: string): string | undefined => root.read(path)?.toString()
const targetOf = (root: Root, path: string): unknown => new Map(root.walk()).get(path)

function normalised(without: RegExp, ...more: readonly NewEntry[]): { root: Root; said: string } {
  const root = rootOf(altered(without, ...more))
  return { root, said: normalise(root).join('\n') }
}

const faults = (without: RegExp, ...more: readonly NewEntry[]): readonly string[] =>
  describeViolations(checkContract(normalised(without, ...more).root))

function packed(entries: readonly NewEntry[]): string {
  const path = join(mkdtempSync(join(directory, 'root-')), 'root.tar')
  writeFileSync(path, archive(...entries))
  return `tar:${path}`
}

function provided(
  entries: readonly NewEntry[],
  extensions: readonly ExtensionName[] = [],
): ReturnType<typeof provideRoot> {
  const order = {
    root: packed(entries),
    architecture: 'x86_64',
    cache: directory,
    extensions,
    mirrors: ['no mirror'],
    say() {},
  } as const
  return provideRoot(order, mkdtempSync(join(directory, 'work-')))
}

describe('a build normalises', () => {
  it('nothing in a root that needs it not', () => {
    expect(normalised(nothing).said).toBe('')
  })

  it("a kernel in gzip, as Ubuntu's for arm64, under openSUSE's name", () => {
    const { root, said } = normalised(/vmlinuz/, file(`${tinyModules}/Image`, gzipSync(efiProgram())))
    expect([said, root.read(`${tinyModules}/Image`), checkContract(root)]).toEqual([
      'decompressing the kernel',
      efiProgram(),
      [],
    ])
  })

  it("sshd behind Ubuntu's socket, and Fedora's that is not enabled", () => {
    const links = ['sockets.target.wants', 'ssh.service.requires'].map((name) =>
      symlink(`etc/systemd/system/${name}/ssh.socket`, `/${units}/ssh.socket`),
    )
    const enabled = (root: Root): string[] =>
      [...root.walk('etc/systemd')].flatMap(([path, { kind }]) => (kind === 'symlink' ? path : []))
    expect(enabled(normalised(/wants/, ...links).root)).toEqual([
      'etc/systemd/system/multi-user.target.wants/ssh.service',
    ])
    expect(enabled(normalised(/ssh\.service/, file(`${units}/sshd.service`)).root)).toEqual([
      'etc/systemd/system/multi-user.target.wants/sshd.service',
    ])
  })

  it("what AlmaLinux's container masks, its further host keys, and sudo's path", () => {
    const masks = ['getty.target', 'systemd-logind.service', 'other.service'].map((name) =>
      symlink(`etc/systemd/system/${name}`, '/dev/null'),
    )
    const sudoers = file('etc/sudoers', 'Defaults    secure_path = /sbin:/bin\n#includedir /etc/sudoers.d\n')
    const { root } = normalised(nothing, ...masks, sudoers, file(`${units}/sshd-keygen@.service`))
    expect(root.list('etc/systemd/system')).toEqual([
      'multi-user.target.wants',
      'other.service',
      'sshd-keygen@.service',
    ])
    expect(textOf(root, 'etc/sudoers')).toContain('secure_path = /usr/local/bin:/sbin:/bin\n')
    expect(normalise(root)).not.toContain("adding /usr/local/bin to sudo's path")
  })

  it('configurations of sshd and sudo that would not read the keys and rules of the users', () => {
    const { root } = normalised(
      /sshd_config|sudoers/,
      file('usr/etc/ssh/sshd_config', 'UsePAM yes\n'),
      file('etc/sudoers', 'root ALL=(ALL) ALL'),
    )
    expect(textOf(root, 'etc/ssh/sshd_config')).toBe('Include /etc/ssh/sshd_config.d/*.conf\nUsePAM yes\n')
    expect(textOf(root, 'etc/sudoers')).toBe('root ALL=(ALL) ALL\n@includedir /etc/sudoers.d\n')
  })

  it('rival services and SELinux', () => {
    const rivals = [
      'NetworkManager.service',
      'chronyd.service',
      'cloud-init.target',
      'firewalld.service',
      'wickedd.service',
    ]
    const { root, said } = normalised(
      nothing,
      ...[...rivals, 'iscsid.service'].map((name) => file(`${units}/${name}`)),
      file('etc/selinux/config', 'SELINUX=enforcing\n'),
    )
    for (const name of rivals)
      expect(targetOf(root, `etc/systemd/system/${name}`)).toMatchObject({ target: '/dev/null' })
    expect(said).toBe(`masking ${rivals.join(', ')}\nturning SELinux off: images have no labels`)
    expect(normalise(rootOf(altered(nothing, file(`${units}/ufw.service`))), true)).toEqual([])
    expect(textOf(root, 'etc/selinux/config')).toBe('SELINUX=disabled\n')
  })

  it.each([
    ['etc/pki/ca-trust/source/anchors', 'update-ca-trust'],
    ['etc/pki/trust/anchors', 'update-ca-certificates'],
  ])("the place of a site's CA to %s", (anchors, command) => {
    const { root } = normalised(/update-ca/, folder(anchors), program(`usr/bin/${command}`))
    root.add(file('usr/local/share/ca-certificates/site.crt', 'CA'))
    expect(textOf(root, `${anchors}/site.crt`)).toBe('CA')
    expect(textOf(root, 'usr/sbin/update-ca-certificates')).toBe(
      command === 'update-ca-trust' ? '#!/bin/sh\nexec update-ca-trust\n' : undefined,
    )
  })
})

describe('the check refuses', () => {
  const builtIn = textOf(rootOf(tinyRoot), `${tinyModules}/modules.builtin`)!
  const release = (text: string): NewEntry => file('usr/lib/os-release', text)
  const rhel = release('ID="almalinux"\nID_LIKE="rhel centos fedora"')

  it("RHEL's kernel without its extra modules", () => {
    const modules = file(
      `${tinyModules}/modules.builtin`,
      builtIn.replaceAll(/.*(br_netfilter|nft_compat|xt_conntrack).*\n/g, ''),
    )
    expect(faults(nothing, rhel, modules)).toEqual([
      'the kernel has no module br_netfilter, which it needs for pods (package kernel kernel-modules-extra)',
      'the kernel has no module nft_compat, xt_conntrack, which it needs for Services (package kernel kernel-modules-extra)',
    ])
  })

  it.each([
    ['ID=debian', 'linux-image-amd64', 'systemd', 'systemd-timesyncd'],
    ['ID=linuxmint\nID_LIKE="ubuntu debian"', 'linux-image-generic', 'systemd', 'systemd-timesyncd'],
    ['ID=fedora', 'kernel kernel-modules-extra', 'systemd-networkd', 'systemd-udev'],
    [
      'ID="rocky"\nID_LIKE="rhel centos fedora"',
      'kernel kernel-modules-extra',
      'systemd-networkd',
      'systemd-timesyncd',
    ],
    ['ID="opensuse-tumbleweed"\nID_LIKE="opensuse suse"', 'kernel-default', 'systemd-networkd', 'udev'],
  ])('what %j lacks, with its own packages', (text, ...packages) => {
    const found = checkContract(rootOf(altered(/vmlinuz|networkd|timesyncd/, release(text))))
    expect(found.map((each) => each.package)).toEqual(packages)
  })

  it.each<[string, RegExp, ...NewEntry[]]>([
    [
      'more than one kernel (6.1.0, 6.12.0)',
      nothing,
      file('usr/lib/modules/6.1.0/modules.dep'),
      file('boot/vmlinuz-6.1.0'),
    ],
    ['vmlinuz is not an EFI program for amd64', nothing, file(`${tinyModules}/vmlinuz`, 'ELF')],
    ['vmlinuz is not an EFI program for amd64', nothing, file(`${tinyModules}/vmlinuz`, efiProgram(0xaa64))],
    ['run `depmod 6.12.0`', /modules\.dep$/],
    [
      'no module dm_verity,',
      nothing,
      file(`${tinyModules}/modules.builtin`, builtIn.replace(/.*dm_verity.*\n/, '')),
      file(`${tinyModules}/modules.dep`, 'kernel/dm-verity.ko.xz:\n'),
    ],
    ['/sbin is not a link to /usr/sbin', /^sbin$/, file('sbin/init')],
    ['no sh ', nothing, symlink('usr/bin/sh', '/bin/dash')],
    ['no udevadm', nothing, file('usr/bin/udevadm', elfHeader(), 0o644)],
    ['libc.so.6 is older than glibc 2.28', nothing, file('usr/lib64/libc.so.6', 'GLIBC_2.17\0')],
    ['systemd 249 is older than 252', nothing, file('usr/lib64/systemd/libsystemd-shared-249.11.so')],
    ['sudo has lost its setuid bit', nothing, program('usr/bin/sudo')],
    ['sshd is masked', nothing, symlink('etc/systemd/system/ssh.service', '/dev/null')],
    ['no /etc/pam.d/sshd', /pam/],
    [
      'no user systemd-network: run',
      nothing,
      file(`${units}/systemd-networkd.service`, 'User=systemd-network\n'),
    ],
    ['no CA certificates', /update-ca/],
  ])('a root with: %s', (text, without, ...more) => {
    expect(faults(without, ...more)).toEqual([expect.stringContaining(text)])
  })

  it('a root that lacks what an extension needs', async () => {
    const { code, stdout } = await muster([
      'image',
      'check',
      packed(altered(nothing, rhel)),
      '--with',
      'iscsi,zfs',
    ])
    expect([code, ...stdout.split('\n').slice(1, -1)]).toEqual([
      1,
      '  the extension iscsi lacks the module iscsi_tcp, iscsiadm, iscsid (package iscsi-initiator-utils)',
      '  the extension zfs lacks the module zfs, zfs, zgenhostid, zpool',
    ])
  })
})

describe('muster brings', () => {
  const stage = (without = nothing): NewEntry[] =>
    altered(
      without,
      program('usr/bin/zstd'),
      file('var/lib/dpkg/info/restic.list', '/usr\n/usr/bin/restic\n'),
      file(
        'var/lib/dpkg/status',
        ['restic', 'sudo']
          .map((name) => `Package: ${name}\nStatus: install ok installed\nVersion: 1\n\n`)
          .join(''),
      ),
    ).map((entry) => ({ ...entry, path: `${toolSource}/${entry.path}` }))
  const lacking = /restic|pkill|\/find|busybox|stub/

  it('what a root lacks from the stage of its Dockerfile, and lists its packages', async () => {
    const { root, added } = await provided(altered(lacking, ...stage()))
    expect(textOf(root, 'usr/bin/restic')).toBe('#!/bin/sh\nexec /usr/lib/muster/tools/bin/restic "$@"\n')
    expect(root.list('usr/lib/muster/tools/bin')).toEqual(['busybox', 'find', 'pkill', 'restic'])
    expect(root.read('usr/lib/systemd/boot/efi/linuxx64.efi.stub')).toEqual(efiProgram())
    expect([root.find(toolSource), added.map(({ name }) => name)]).toEqual([undefined, ['restic']])
  })

  it('and says so, or why it cannot', async () => {
    expect((await muster(['image', 'check', packed(altered(/restic/))])).stdout).toContain(
      'A build adds these from Debian: restic',
    )
    await expect(provided(altered(lacking, ...stage(/restic$/)))).rejects.toThrow(
      'no restic, not in the stage',
    )
    await expect(provided(altered(/restic/))).rejects.toMatchObject({ code: 'ERR_IMAGE_DEBIAN_TOOLS' })
  })

  it('no empty file in place of a program that Debian lacks too', () => {
    const root = rootOf(altered(/restic/))
    expect(() => addTools(root, root, missingTools(root, 'x86_64'), 'x86_64')).toThrow(
      /lacks restic.* its root has no package restic/,
    )
    expect(root.find('usr/bin/restic')).toBeUndefined()
  })

  it("no busybox to openSUSE's static one, but to one without all applets", () => {
    const whole = rootOf(tinyRoot).read('usr/bin/busybox')!
    expect(
      busyboxOf(
        rootOf(altered(nothing, program('usr/bin/busybox'), file('usr/bin/busybox-static', whole, 0o755))),
      ),
    ).toEqual(whole)
    expect(busyboxOf(rootOf(altered(nothing, program('usr/bin/busybox'))))).toBeUndefined()
  })

  it('zstd for a network boot with modules in that format', async () => {
    const driver = 'kernel/drivers/net/virtio_net.ko'
    const modules = [
      file(`${tinyModules}/${driver}.zst`, zstdCompressSync('driver')),
      file(`${tinyModules}/modules.dep`, `${driver}.zst:\n`),
    ]
    const { root } = await provided(altered(nothing, ...modules, ...stage()))
    // As in a build, the kernel has left the root by now.
    trimRoot(root)
    const { archive: initrd, shared } = networkInitrd(root, '6.12.0')
    expect(String(initrd)).toContain(`${driver}:\n`)
    expect(shared.map(([origin]) => origin)).toEqual(
      ['usr/bin/zstd', `${tinyModules}/${driver}.zst`, 'usr/lib/muster/tools/bin/zstd'].map((path) => ({
        path,
      })),
    )
  })
})

it('each machine with iSCSI gets an initiator of its own', async () => {
  const builtIn = `${textOf(rootOf(tinyRoot), `${tinyModules}/modules.builtin`)}kernel/iscsi_tcp.ko\n`
  const more = [
    file(`${tinyModules}/modules.builtin`, builtIn),
    program('usr/bin/iscsiadm'),
    program('usr/bin/iscsid'),
    file(`${units}/iscsid.service`),
  ]
  const { root } = await provided(altered(nothing, ...more), ['iscsi'])
  expect(textOf(root, 'usr/lib/tmpfiles.d/muster-iscsi.conf')).toMatch(/InitiatorName=iqn\S+:%m/)
  expect(root.list('etc/systemd/system/multi-user.target.wants')).toContain('iscsid.service')
})

it.each([
  ['shadow:x:42:\n', { mode: 0o640, owner: { user: 0, group: 'shadow' } }],
  ['wheel:x:10:\n', { mode: 0o600 }],
])('with the groups %j, the passwords are written as %j', (group, expected) => {
  const files = { passwd: 'root:x:0:0::/root:/bin/bash\n', group, shadow: '', gshadow: '' }
  const actions = planUsers([{ name: 'op' }], { files, hash: () => '*', hasProgram: () => true })
  const { mode, owner } = actions.find((each) => 'path' in each && each.path === '/etc/shadow') as {
    mode: number
    owner: unknown
  }
  expect({ mode, owner }).toEqual(expected)
})

it("a configuration is checked against the root's own accounts", () => {
  const said: string[] = []
  const config = 'write_files: [{ path: /etc/a, owner: "root:www-data", content: a }]\n'
  checkAccounts(rootOf(altered(nothing, file('etc/group', 'root:x:0:\n'))), config, (line) => said.push(line))
  expect(said).toEqual([expect.stringContaining('the group www-data')])
})

it("the SBOM has the packages of SUSE's database", async () => {
  // rpm 6.1 has written it, with `--define '_db_backend ndb'`, for two empty packages.
  const database = gunzipSync(readFileSync(new URL('fixtures/Packages.db.gz', import.meta.url)))
  const root = rootOf(altered(nothing, file('usr/lib/sysimage/rpm/Packages.db', database)))
  expect(
    (await rootComponents(root, directory)).map(({ name, version }) => `${name} ${version}`).toSorted(),
  ).toEqual(['one 1.2-3', 'two 4:1.2-3'])
})

describe('a Dockerfile', () => {
  it.each([
    ['ubuntu', 'ubuntu:24.04', 'linux-image-generic'],
    ['ubuntu:26.04', 'ubuntu:26.04', 'linux-image-generic'],
    ['debian:testing', 'debian:testing', 'restic'],
    ['rocky:9', 'rockylinux/rockylinux:9', 'epel-release'],
    ['centos:9', 'quay.io/centos/centos:stream9', 'microcode_ctl'],
    ['opensuse:16.0', 'opensuse/leap:16.0', 'ucode-amd'],
    ['opensuse', 'opensuse/tumbleweed', 'kernel-default'],
    [
      'registry.example.com:5000/base/fedora-minimal:43',
      'registry.example.com:5000/base/fedora-minimal:43',
      'kernel-modules-extra',
    ],
  ])('for %s begins with %s, and installs %s', (name, image, word) => {
    const text = dockerfileOf(name)
    expect([text.match(/^FROM \S+$/gm), text.includes(` ${word} `)]).toEqual([[`FROM ${image}`], true])
  })

  // topics.list of openSUSE's kernel-firmware-tools: r8169 and r8152 are in realtek, bnx2 and bnx2x in bnx2.
  it("has the firmware of Realtek's and Broadcom's wired cards on openSUSE", () => {
    for (const topic of ['network', 'realtek', 'bnx2'])
      expect(dockerfileOf('opensuse')).toContain(` kernel-firmware-${topic} `)
  })

  it('has the packages of every extension that its family knows', () => {
    for (const { images, extensions } of families)
      for (const name of extensionNames) {
        const print = (): string => dockerfileOf(Object.keys(images)[0]!, [name])
        if (extensions[name] === undefined) expect(print).toThrow(`no package for ${name}`)
        else for (const each of extensions[name].split(' ')) expect(print()).toContain(` ${each} `)
      }
  })

  it.each([
    [['ubuntu:22.04'], 'too old'],
    [['opensuse:15.6'], 'too old'],
    [['rhel'], 'name the container image'],
    [['alpine'], 'names no distribution'],
    [['ubuntu\nRUN true'], 'names no distribution'],
    [['ubuntu', '--with', 'gpu'], "no extension 'gpu', only gpu-intel"],
    [['ubuntu', '--with', 'constructor'], 'no extension'],
  ])('is not printed for %j', async (words, text) => {
    expect(await muster(['image', 'dockerfile', ...words])).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining(text),
    })
  })
})

describe('kernel arguments', () => {
  it('are split as the kernel does', () => {
    expect(
      parseKernelArguments(' console=ttyS1,115200\nacpi_osi="Windows 2020" muster.config=e30= '),
    ).toEqual(['console=ttyS1,115200', 'acpi_osi="Windows 2020"', 'muster.config=e30='])
  })

  it.each([
    'init=/bin/sh',
    '"rdinit=/bin/sh"',
    'a="b muster.root=00"',
    'dm-verity.error_behavior=3',
    'dm-mod.create="x y"',
    'systemd.verity=no',
    'roothash=00',
    'module_blacklist=nouveau,dm-verity',
    'noinitrd',
    '--',
    'LD_PRELOAD=/x',
    'a="b',
    'a\0b',
  ])('cannot be %j', (text) => {
    expect(() => parseKernelArguments(`quiet ${text}`)).toThrow('--kernel-arguments')
  })
})
