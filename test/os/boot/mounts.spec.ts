// Proves what the mounts of a configuration do at each boot, with a directory as the machine: persistent directories
// start with the image's content, and mounts that would harm the system are left out.
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { readReport } from '../../../src/os/boot/stage-report.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine()
})
afterEach(() => {
  machine.remove()
})

const configure = (text: string): void => machine.file('/config/cloud-config/10_site.yaml', text)
const problems = (wanted: 'error' | 'warning'): string[] =>
  readReport(machine.root).stages.flatMap((stage) =>
    stage.problems
      .filter(({ severity }) => severity === wanted)
      .map(({ where, message }) => `${where}: ${message}`),
  )

describe('mounts', () => {
  it('persist what is named, beginning with what the image has; never a directory of units', async () => {
    machine.file('/srv/data/from-image', 'x')
    machine.programs.set('cp -a', ([, , from, to]) => {
      symlinkSync(from!, to!)
    })
    configure(
      'install: {bind_mounts: [/srv/data, /etc/systemd/system, /etc, /usr/local/bin, /var/lib/rancher/k3s, ../x], ephemeral_mounts: [/var/log/pods]}\n',
    )
    await applyEarly(machine)
    const { root } = machine
    expect(machine.ran.filter(([name]) => name === 'mount')).toEqual([
      ['mount', '--bind', `${root}/persist/binds/srv/data`, `${root}/srv/data`],
      ['mount', '-t', 'tmpfs', '-o', 'mode=0755,nosuid,nodev', 'tmpfs', `${root}/var/log/pods`],
    ])
    expect(machine.read('/persist/binds/srv/data/from-image')).toBe('x')
    expect(problems('error').map((line) => line.split(' ')[1])).toEqual([
      '/etc/systemd/system:',
      '/etc:',
      '/usr/local/bin:',
      '../x:',
    ])
    expect(problems('warning')).toEqual(['install.bind_mounts: /var/lib/rancher/k3s: is already persistent'])
  })

  it('go over no link, which a user may have put there, and open nothing that a directory above protects', async () => {
    machine.file('/var/lib/muster/identity.json', 'x')
    machine.file('/home/alice/x', 'x')
    symlinkSync(join(machine.root, 'var/lib/muster'), join(machine.root, 'home/alice/.cache'))
    machine.programs.set('cp -a', (argv) => void execFileSync(argv[0]!, argv.slice(1)))
    // As of two files of a site.
    configure('install: {bind_mounts: [/home/alice, /home/alice], ephemeral_mounts: [/home/alice/.cache]}\n')
    await applyEarly(machine)
    expect(machine.ran.filter(([name]) => name === 'mount').map((argv) => argv.at(-1))).toEqual([
      join(machine.root, 'home/alice'),
    ])
    expect(problems('error')).toEqual([
      expect.stringContaining('the path resolves through a symlink to /var/lib/muster'),
    ])
    expect(machine.mode('/persist/binds')).toBe(0o700)
  })

  it('hide nothing that persists anyway', async () => {
    configure('install: {bind_mounts: [/opt], ephemeral_mounts: [/var/log]}\n')
    await applyEarly(machine)
    expect(machine.ran.filter(([name]) => name === 'mount')).toEqual([])
    expect(problems('error')).toEqual([
      expect.stringContaining('/opt: cannot be mounted over: it would hide /opt/local-path-provisioner'),
      expect.stringContaining('/var/log: cannot be mounted over: it would hide /var/log/journal'),
    ])
  })

  it('begin with what the image has there also where one below them was there first, and only once', async () => {
    machine.programs.set('cp -a', (argv) => void execFileSync(argv[0]!, argv.slice(1)))
    const boot = async (path: string): Promise<void> => {
      machine.reboot()
      machine.file('/opt/app/bin/tool', 'new')
      machine.file('/opt/app/data/table', 'of the image')
      configure(`install: {bind_mounts: [${path}]}\n`)
      await applyEarly(machine)
    }
    await boot('/opt/app/data')
    machine.file('/persist/binds/opt/app/data/table', 'mine')
    await boot('/opt/app')
    expect(machine.read('/persist/binds/opt/app/data/table')).toBe('mine')
    expect(machine.read('/persist/binds/opt/app/bin/tool')).toBe('new')
    rmSync(join(machine.root, 'persist/binds/opt/app/bin'), { recursive: true })
    await boot('/opt/app')
    expect(existsSync(join(machine.root, 'persist/binds/opt/app/bin'))).toBe(false)
    expect(problems('error')).toEqual([])
  })

  it('are not made in a live system, and not twice', async () => {
    configure('install: {bind_mounts: [/srv]}\n')
    machine.file('/proc/self/mountinfo', `36 35 98:0 / /srv rw,noatime master:1 - ext4 /dev/root rw\n`)
    await applyEarly(machine)
    expect(machine.ran).toEqual([])
    machine.remove()
    machine = new DirectoryMachine('live')
    machine.file('/usr/lib/muster/config.d/a.yaml', 'install: {bind_mounts: [/srv]}\n')
    await applyEarly(machine)
    expect(machine.ran.filter(([program]) => program === 'mount')).toEqual([])
  })
})
