// Proves that the parts that turn a Debian root into a muster machine fit together.
import { execFileSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { systemPaths } from '../../../src/os/model/layout.ts'
import { trimRoot } from '../../../src/os/image/root/left-out.ts'
import { k3sEntries, systemEntries } from '../../../src/os/image/system-files.ts'
import { file, rootOf } from '../../support/tiny-root.ts'

const entries = systemEntries({ version: '1', epoch: 1, imageKey: 'key', like: ['debian'] })

describe('the files of an image', () => {
  it('have a systemctl for the early part of a boot that waits for nothing', () => {
    const program = entries.find(({ path }) => path === `${systemPaths.earlyPrograms.slice(1)}/systemctl`)
    expect(program?.mode).toBe(0o755)
    const text = program?.content?.toString().replace('/usr/bin/systemctl', 'echo') ?? ''
    const said = execFileSync('sh', ['-c', text, 'systemctl', 'restart', 'a b'], { encoding: 'utf8' })
    expect(said).toBe('--no-block restart a b\n')
  })

  it('let a machine without a configured name find its own, as sudo does', () => {
    const text = (path: string): string =>
      entries.find((entry) => entry.path === path)?.content?.toString() ?? ''
    const name = text('etc/hostname').trim()
    expect(name).not.toBe('')
    expect(text('etc/hosts').split('\n')).toContain(`127.0.1.1 ${name}`)
  })

  it("have nothing of one machine or of the build, but the kernel's configuration and the user's files", () => {
    const kept = [
      'boot/config-6.12.0',
      'etc/ssh/sshd_config',
      'usr/share/perl5/Mine.pm',
      'var/lib/dpkg/status',
    ]
    const others = `boot/vmlinuz-6.12.0 .dockerenv run/.containerenv usr/sbin/policy-rc.d etc/machine-id var/log/dpkg.log
      etc/ssh/ssh_host_ed25519_key etc/apt/sources.list.d/debian.sources etc/apt/auth.conf.d/a etc/apt/apt.conf.d/proxy
      var/lib/apt/lists/mirror_Packages etc/yum.repos.d/a.repo etc/dnf/dnf.conf etc/dnf/vars/token etc/yum.conf
      etc/pki/entitlement/1-key.pem etc/pki/consumer/key.pem etc/rhsm/rhsm.conf etc/zypp/credentials.cat etc/zypp/repos.d/a
      root/.zypp/credentials.cat root/.curlrc etc/sysconfig/proxy`
    const root = rootOf([...kept, ...others.split(/\s+/)].map((path) => file(path)))
    trimRoot(root)
    expect([...root.walk()].filter(([, { kind }]) => kind === 'file').map(([path]) => path)).toEqual(kept)
  })

  it('have a kubectl where they have a k3s', () => {
    const [k3s, kubectl] = k3sEntries(Buffer.from('program'))
    expect(k3s).toMatchObject({ path: 'usr/local/bin/k3s', mode: 0o755 })
    expect(kubectl).toMatchObject({ path: 'usr/local/bin/kubectl', kind: 'symlink', target: 'k3s' })
  })

  it('let network-online.target wait for a network', () => {
    const name = 'systemd-networkd-wait-online.service'
    const wanted = entries.find(
      ({ path }) => path === `etc/systemd/system/network-online.target.wants/${name}`,
    )
    expect(wanted).toMatchObject({ kind: 'symlink', target: `/lib/systemd/system/${name}` })
  })
})
