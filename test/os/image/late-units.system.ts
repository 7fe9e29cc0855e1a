// Proves which services from packages and trees wait for the machine's configuration, and that this makes no cycle.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import { lateUnits, unitsAmong, unitsOf } from '../../../src/os/image/late-units.ts'
import type { NewEntry } from '../../../src/system/tar.ts'
import { rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { rootOf } from '../../support/tiny-root.ts'

const lib = 'usr/lib/systemd/system'
const unit = (name: string, text = '[Service]\nExecStart=true\n', directory = lib): NewEntry => ({
  path: `${directory}/${name}`,
  kind: 'file',
  mode: 0o644,
  content: Buffer.from(text),
})
const enabled = (name: string, directory = 'etc/systemd/system'): NewEntry => ({
  path: `${directory}/multi-user.target.wants/${name}`,
  kind: 'symlink',
  mode: 0o777,
  target: `/${lib}/${name}`,
})
const late = (...files: readonly NewEntry[]): readonly (string | undefined)[] =>
  lateUnits(unitsAmong(files)).map(({ path }) => /([^/]+)\.d\/[^/]+$/.exec(path)?.[1])

it('are those that are enabled, by themselves or by a socket, a timer or an instance', () => {
  expect(late(unit('web.service'), enabled('web.service'), unit('idle.service'))).toEqual(['web.service'])
  expect(late(unit('db.service'), unit('db.socket'), enabled('db.socket'))).toEqual(['db.service'])
  const timer = unit('nightly.timer', '[Timer]\nOnCalendar=daily\nUnit=backup.service\n')
  expect(late(unit('backup.service'), timer, enabled('nightly.timer'))).toEqual(['backup.service'])
  expect(late(unit('vpn@.service'), enabled('vpn@home.service'))).toEqual(['vpn@home.service'])
  // Whoever has a unit of this name in /etc or in a tree.
  const own = unit('web.service', '[Unit]\nDefaultDependencies=no\n', 'etc/systemd/system')
  expect(late(own, unit('web.service'), enabled('web.service'))).toEqual([])
})

it('are none of the beginning of a boot, of the system itself, or that are masked', () => {
  const early = unit('disk.service', '[Unit]\nDefaultDependencies = no\n')
  expect(late(early, enabled('disk.service'))).toEqual([])
  expect(late(unit('dbus.service'), enabled('dbus.service', lib))).toEqual([])
  expect(late(unit('getty@.service'), enabled('getty@tty1.service'))).toEqual([])
  expect(late(enabled('nowhere.service'))).toEqual([])
})

it('are found in a root', () => {
  const entries = [unit('web.service'), unit('x.conf', '', 'etc/other'), enabled('web.service')]
  expect(unitsOf(rootOf(entries))).toEqual(unitsAmong(entries).toReversed())
})

const hasAnalyzer = spawnSync('systemd-analyze', ['--version']).status === 0

it.skipIf(!hasAnalyzer)('wait without a cycle (needs systemd-analyze)', () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-late-'))
  try {
    const web = unit('web.service', '[Unit]\nWants=muster-early.service\n[Service]\nExecStart=true\n')
    const own = rootfsFiles()
      .filter(({ path }) => path.startsWith(`/${lib}/`))
      .map(({ path, text }) => unit(path.slice(lib.length + 2), text))
    for (const { path, content } of [...own, web, ...lateUnits(unitsAmong([web, enabled('web.service')]))]) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), content ?? '')
    }
    const path = join(root, lib)
    const { stdout, stderr } = spawnSync(
      'systemd-analyze',
      ['verify', '--man=no', '--generators=no', join(path, 'web.service')],
      { env: { ...process.env, SYSTEMD_UNIT_PATH: `${path}:/lib/systemd/system` }, encoding: 'utf8' },
    )
    expect(`${stdout}${stderr}`).not.toContain('cycle')
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
})
