// Proves the image's units: they agree with the paths in the source, start programs with flags that exist, provide
// what the overlay and k3s need, and nothing that a person waits for depends on the agent.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { socketBufferBytes } from '../../../src/adapters/tun/udp-socket.ts'
import { overlayDeviceName } from '../../../src/core/k3s/files.ts'
import { kubeletShutdown } from '../../../src/core/k3s/shutdown.ts'
import { persistentPaths, systemPaths } from '../../../src/os/model/layout.ts'
import { agentUnit, configuredLines, deviceUnit } from '../../../src/os/boot/agent-unit.ts'
import { maskedUnits, rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { systemEntries } from '../../../src/os/image/system-files.ts'
import { findCommand, parseCommand } from '../../../src/cli/arguments.ts'
import { commands } from '../../../src/cli/commands.ts'

const directory = mkdtempSync(join(tmpdir(), 'muster-units-'))
afterAll(() => {
  rmSync(directory, { recursive: true })
})

const files = rootfsFiles()
const units = files.filter(({ path }) => /^\/usr\/lib\/systemd\/system\/[^/]+\.(service|timer)$/.test(path))
const nameOf = (path: string): string => path.split('/').at(-1) ?? ''
const textOf = (name: string): string => units.find(({ path }) => nameOf(path) === name)?.text ?? ''
const lines = (name: string, key: string): string[] =>
  [...textOf(name).matchAll(new RegExp(`^${key}=(.*)$`, 'gm'))].map(([, value]) => value ?? '')
const hasTmpfiles = spawnSync('systemd-tmpfiles', ['--version']).status === 0

describe('the units of the image', () => {
  it('name the same paths and device as the source', () => {
    for (const stage of ['network', 'reconcile'])
      expect(lines(`muster-${stage}.service`, 'ConditionPathExists')).toEqual([
        systemPaths.stageWanted + stage,
      ])
    for (const name of ['muster-health.service', 'muster-console.service'])
      expect(lines(name, 'ExecStartPre')[0]).toContain(`[ ! -e ${systemPaths.progress} ]`)
    expect(lines('muster-install.service', 'ConditionPathExists')).toEqual([systemPaths.live])
    expect(lines('muster-health.service', 'ExecStopPost')[0]?.split(' ').at(-1)).toBe(systemPaths.esp)
    expect(lines('muster-device.service', 'ExecStart')[0]).toContain(` dev ${overlayDeviceName} `)
    expect(files.filter(({ mode }) => mode === 0o755).map(({ path }) => path)).toEqual([
      `${systemPaths.earlyPrograms}/systemctl`,
      '/usr/lib/muster/wifi',
    ])
    expect(lines('muster-data-disks.service', 'ConditionPathExists')).toEqual([systemPaths.dataDisksAwaited])
  })

  it('run the same health check the first time and later', () => {
    for (const key of ['Type', 'ExecStart', 'TimeoutStartSec', 'StandardOutput', 'StandardError'])
      expect(lines('muster-health-again.service', key)).toEqual(lines('muster-health.service', key))
  })

  it.skipIf(!hasTmpfiles)('leave no room for the list of failed logins (needs systemd-tmpfiles)', () => {
    const root = join(directory, 'root')
    const own = files.filter(({ path }) => path.includes('/tmpfiles.d/'))
    const debian = { path: '/usr/lib/tmpfiles.d/var.conf', text: 'f /var/log/btmp 0660 0 0 -\n' }
    for (const { path, text } of [...own, debian, { path: '/var/log/btmp', text: 'from the package' }]) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
    }
    spawnSync('systemd-tmpfiles', [`--root=${root}`, '--create', '--remove', '--boot'])
    expect(readlinkSync(join(root, 'var/log/btmp'))).toBe('/dev/null')
  })

  it('are enabled exactly where they have an [Install] section', () => {
    const links = systemEntries({ version: '1', epoch: 1, imageKey: '', like: [] }).map(
      ({ target }) => target,
    )
    for (const { path, text } of units) {
      const enable = links.includes(path)
      expect({ path, enable }).toEqual({ path, enable: text.includes('[Install]') })
    }
  })

  it('give a device as long to appear as a program to start, so that a slow machine has its serial login', () => {
    const settings = files.find(({ path }) => path.includes('/system.conf.d/'))?.text ?? ''
    const of = (key: string): string => new RegExp(`^${key}=(.*)$`, 'm').exec(settings)?.[1] ?? ''
    // systemd's own limit of 90 s was seen to end before an emulated machine's udev had named its serial line.
    expect(of('DefaultDeviceTimeoutSec')).toBe('5min')
    expect(of('DefaultTimeoutStartSec')).toBe('5min')
  })

  it('allow the buffers that the overlay asks for, before the agent asks', () => {
    const settings = files.find(({ path }) => path.includes('/sysctl.d/'))?.text ?? ''
    for (const key of ['rmem_max', 'wmem_max']) {
      const allowed = Number(new RegExp(`^net\\.core\\.${key} = (.*)$`, 'm').exec(settings)?.[1])
      expect(allowed).toBeGreaterThanOrEqual(socketBufferBytes)
    }
    expect(lines('muster.service', 'After')).toContain('systemd-sysctl.service')
  })

  it('look for a volume with a configuration when udev was told of all devices', () => {
    expect(lines('muster-early.service', 'After')).toContain('systemd-udev-trigger.service')
  })

  it('let no one wait for the agent but k3s, for an agent without a token never says READY', () => {
    for (const { path, text } of units) {
      if (nameOf(path) === 'muster-device.service') continue
      const after = [...text.matchAll(/^After=(.*)$/gm)].flatMap(([, list]) => (list ?? '').split(' '))
      expect({ path, waits: after.includes('muster.service') }).toEqual({ path, waits: false })
    }
  })

  it('wait for a network where the configuration needs one, and nowhere else', () => {
    const waiting = units.filter(({ text }) => /^After=.*network-online\.target/m.test(text))
    expect(waiting.map(({ path }) => nameOf(path))).toEqual(['muster-network.service'])
    const online = files.find(({ path }) => path.includes('wait-online.service.d/'))?.text ?? ''
    // An address on the link alone is there at once, with or without a network.
    expect(online).toMatch(/^ExecStart=-\S+ --any --operational-state=routable --timeout=\d+$/m)
  })

  it('end pods before what they need, and leave the kubelet the time for it', () => {
    const order = files.find(({ path }) => path === '/usr/lib/systemd/system/kubepods.slice.d/50-muster.conf')
    const after = /^After=(.*)$/m.exec(order?.text ?? '')?.[1]?.split(' ')
    expect(after).toEqual(expect.arrayContaining(['muster.service', 'network.target', 'local-fs.target']))
    expect(order?.text).toContain('\nConflicts=shutdown.target\nBefore=shutdown.target\n')
    const logind = files.find(({ path }) => path.includes('/logind.conf.d/'))
    const grace = Number(/^shutdownGracePeriod: (\d+)s$/m.exec(kubeletShutdown.text)?.[1])
    expect(Number(/^InhibitDelayMaxSec=(\d+)$/m.exec(logind?.text ?? '')?.[1])).toBe(grace)
    // The kubelet's own file must be able to say more.
    expect(nameOf(logind?.path ?? '') < '99-kubelet.conf').toBe(true)
  })

  it('let the journal be written to the end, on exactly the path that persists', () => {
    const name = 'var-log-journal.mount'
    const mount = files.find(({ path }) => nameOf(path) === name)?.text ?? ''
    const path = `/${name.replace('.mount', '').replaceAll('-', '/')}`
    expect(persistentPaths).toContain(path)
    expect(mount).toContain(`\nWhat=${systemPaths.persistent}${path}\nWhere=${path}\n`)
    // With these, systemd tries to unmount it while journald writes.
    expect(mount).toContain('\nDefaultDependencies=no\n')
    expect(mount).not.toMatch(/^(Conflicts|Before)=/m)
  })

  it('keep boot-complete.target away from a boot that failed', () => {
    expect(lines('muster-health.service', 'RequiredBy')).toEqual(['boot-complete.target'])
    expect(lines('muster-health.service', 'Before')).toContain('boot-complete.target')
    expect(lines('muster-health.service', 'FailureAction')).toEqual(['reboot'])
    // The check gives up by itself before systemd does, and its time may begin anew when an outage is over.
    const own = Number(/--timeout (\d+)/.exec(textOf('muster-health.service'))?.[1])
    expect(Number(lines('muster-health.service', 'TimeoutStartSec')[0])).toBeGreaterThan(2 * own)
    // multi-user.target would wait for a unit with default dependencies that it wants.
    expect(lines('muster-health.service', 'DefaultDependencies')).toEqual(['no'])
  })

  it('distrust a good image that fails, with a program that does not lie in it', () => {
    expect(lines('muster-health.service', 'ExecStopPost')).toEqual([
      '-/run/muster/busybox sh /run/muster/distrust.sh /efi',
    ])
    const initrd = readFileSync(new URL('../../../src/os/image/initrd/init.sh', import.meta.url), 'utf8')
    expect(initrd).toContain('state=/run/muster\n')
    expect(initrd).toContain('cp /bin/busybox /etc/muster/distrust.sh $state/\n')
  })

  it('judge a boot again of which nothing could be said, and restart no machine for that', () => {
    expect(lines('muster-health-again.service', 'ConditionPathExists')).toEqual([systemPaths.unjudged])
    expect(lines('muster-health-again.service', 'FailureAction')).toEqual(['reboot'])
    for (const name of ['muster-health.service', 'muster-health-again.service'])
      expect(lines(name, 'SuccessExitStatus')).toEqual(['3 SIGTERM'])
  })

  it('install in a live system only, and run the agent and the health check in an installed one only', () => {
    expect(lines('muster-install.service', 'ConditionPathExists')).toEqual(['/run/muster/live'])
    expect(lines('muster-install.service', 'ConditionKernelCommandLine')).toEqual(['muster.mode=live'])
    for (const name of ['muster.service', 'muster-health.service'])
      expect(lines(name, 'ConditionPathExists')).toContain('!/run/muster/live')
  })

  it('never leave a boot without its configuration because the machine is slow', () => {
    expect(Number(lines('muster-early.service', 'TimeoutStartSec')[0])).toBeGreaterThanOrEqual(1_800)
    // Killed, it begins again; ended with a note of what failed, it does not.
    expect(lines('muster-early.service', 'Restart')).toEqual(['on-abnormal'])
  })

  it('mask nothing that they name', () => {
    const masked = new Set(maskedUnits)
    expect(masked.size).toBe(maskedUnits.length)
    for (const { path, text } of units) {
      for (const [, list] of text.matchAll(/^(?:After|Before|Wants|Requires|WantedBy|RequiredBy)=(.*)$/gm)) {
        for (const name of (list ?? '').split(' '))
          expect({ path, name, masked: masked.has(name) }).toEqual({ path, name, masked: false })
      }
    }
  })

  it('lie below /usr/lib, where a configuration in /etc wins', () => {
    for (const { path } of files) expect(dirname(path)).toMatch(/^\/usr\/lib\//)
    expect(new Set(files.map(({ path }) => path)).size).toBe(files.length)
  })
})

describe('what the units start', () => {
  it('are commands and flags that exist', () => {
    for (const { path, text } of units) {
      for (const [, line] of text.matchAll(/^ExecStart=\/usr\/bin\/muster (.*)$/gm)) {
        const found = findCommand(commands, (line ?? '').split(' '))
        expect({ path, line, found: found !== undefined }).toEqual({ path, line, found: true })
        expect(() => parseCommand(found!.command, found!.rest)).not.toThrow()
      }
    }
  })
})

describe('the agent as a service', () => {
  it('keeps what the overlay and k3s need', () => {
    for (const unit of [agentUnit(), textOf('muster.service')]) {
      for (const line of [
        'Type=notify',
        'NotifyAccess=main',
        'Restart=always',
        'WatchdogSec=120',
        'StateDirectory=muster',
      ])
        expect(unit.split('\n')).toContain(line)
      expect(unit).toMatch(/^CapabilityBoundingSet=.*CAP_NET_ADMIN/m)
      expect(unit).toMatch(/^RestrictAddressFamilies=.*AF_NETLINK/m)
      // Each would take /dev/net/tun, k3s' unit directory or its pods away.
      expect(unit).not.toMatch(
        /^(PrivateDevices|ProtectClock|ProtectControlGroups|ProtectSystem|DevicePolicy|MemoryDenyWriteExecute)=/m,
      )
    }
    expect(deviceUnit('muster0')).toContain('ip tuntap add dev muster0 mode tun')
  })

  it('may take as long to start as the health check waits for it', () => {
    // 90 s were seen to end every start on an emulated machine that shared its processors: it never had an agent.
    const [limit] = lines('muster.service', 'TimeoutStartSec')
    const healthSeconds = Number(/--timeout (\d+)/.exec(textOf('muster-health.service'))?.[1])
    expect(Number(limit)).toBeGreaterThanOrEqual(healthSeconds)
  })

  it('starts the agent with flags that it knows', () => {
    const words = /^ExecStart=(.*)$/m.exec(agentUnit())?.[1]?.split(' ') ?? []
    const found = findCommand(commands, words.slice(1))
    expect(found?.command.path).toEqual(['agent'])
    expect(parseCommand(found!.command, found!.rest).words).toEqual([])
  })

  it('waits for a configuration in the Debian package, and needs nothing of the image there', () => {
    for (const unit of [agentUnit(), deviceUnit(overlayDeviceName, configuredLines)]) {
      expect(unit.split('\n')).toEqual(expect.arrayContaining([...configuredLines]))
      expect(unit).not.toMatch(/DefaultDependencies|muster-early|\/run\/muster\/live|\/usr\/lib\/muster/)
    }
  })
})
