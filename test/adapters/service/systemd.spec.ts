// Proves the units and calls that systemd gets, and how its answers are read, with a recorded `systemctl`.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  environmentText,
  readState,
  systemdServices,
  unitText,
} from '../../../src/adapters/service/systemd.ts'
import { podsOrder } from '../../../src/core/k3s/shutdown.ts'
import type { RunProgram, ServiceUnit } from '../../../src/core/ports.ts'

const unit: ServiceUnit = {
  name: 'k3s',
  description: 'Lightweight Kubernetes',
  command: ['/usr/bin/k3s', 'server', '--data-dir', '/with space/100%/$HOME'],
  environment: { K3S_DEBUG: 'a "b"' },
  unlessExists: '/var/lib/rancher/k3s/server/db/etcd/tombstone',
}

const environmentPath = '/run/k3s.service.env'
let directory = ''
let calls: string[] = []
let show = ''

const exec: RunProgram = async (argv) => {
  calls.push(argv.slice(1).join(' '))
  return { exitCode: 0, stdout: argv[1] === 'show' ? show : '', stderr: '' }
}

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-units-'))
  mkdirSync(join(directory, 'kubepods.slice.d'))
  writeFileSync(join(directory, podsOrder.path), podsOrder.text)
  calls = []
  show = 'LoadState=loaded\nActiveState=inactive\nMainPID=0\nNRestarts=0\nResult=success\n'
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

describe('the unit', () => {
  it('waits for the network only if it is told to', () => {
    expect(unitText(unit, environmentPath)).not.toContain('network-online')
    expect(unitText({ ...unit, waitsForNetwork: true }, environmentPath)).toContain(
      'Wants=network-online.target\nAfter=network-online.target\n',
    )
  })

  it('is that of k3s’ own installer, and does not start over a tombstone', () => {
    const lines = unitText(unit, environmentPath).split('\n')
    for (const line of [
      'Type=notify',
      'KillMode=process',
      'Delegate=yes',
      'Restart=always',
      'RestartSec=5s',
      'TimeoutStartSec=0',
      'ConditionPathExists=!/var/lib/rancher/k3s/server/db/etcd/tombstone',
    ]) {
      expect(lines).toContain(line)
    }
  })

  it('gets at least half as much processor time as an agent that receives an image', () => {
    const weight = (text: string): number => Number(/^CPUWeight=(\d+)$/m.exec(text)?.[1] ?? 100)
    const agent = weight(readFileSync('src/os/rootfs/usr/lib/systemd/system/muster.service', 'utf8'))
    const k3s = weight(unitText(unit, environmentPath))
    expect(k3s).toBeGreaterThanOrEqual(agent / 2)
  })

  it('is up at once if the program does not say when it is ready', () => {
    expect(unitText({ ...unit, isPlain: true }, environmentPath)).toContain('\nType=exec\n')
  })

  it('quotes what systemd would expand', () => {
    expect(unitText(unit, environmentPath)).toContain(
      'ExecStart="/usr/bin/k3s" "server" "--data-dir" "/with space/100%%/$$HOME"',
    )
    expect(environmentText(unit)).toBe(String.raw`K3S_DEBUG="a \"b\""` + '\n')
  })

  it('keeps a script on one line, or systemd would not load the unit', () => {
    const text = unitText({ ...unit, command: ['sh', '-c', 'a=$1\necho "$a"\n'] }, environmentPath)
    expect(text.split('\n').at(-2)).toBe(String.raw`ExecStart="sh" "-c" "a=$$1\necho \"$$a\"\n"`)
  })

  it('shows its environment to root alone, and restarts when it changed', async () => {
    const services = systemdServices({ exec }, { directory })
    const secret = { ...unit, environment: { HTTPS_PROXY: 'http://me:secret@192.0.2.1' } }
    await services.start(unit)
    calls = []
    await services.start(secret)
    expect(calls).toContain('restart --no-block k3s.service')
    const readable = readdirSync(directory).filter((name) => statSync(join(directory, name)).mode & 0o077)
    expect(readable).toEqual(['k3s.service', 'kubepods.slice.d'])
    expect(readFileSync(join(directory, 'k3s.service'), 'utf8')).not.toContain('secret')
    await services.stop('k3s')
    expect(readdirSync(directory)).toEqual(['kubepods.slice.d'])
  })

  it('can be read by everybody, whatever the umask of the agent', () => {
    // A thread cannot have an umask of its own.
    const script = `
      import { systemdServices } from ${JSON.stringify(new URL('../../../src/adapters/service/systemd.ts', import.meta.url).href)}
      process.umask(0o077)
      const exec = async () => ({ exitCode: 0, stdout: '', stderr: '' })
      await systemdServices({ exec }, { directory: ${JSON.stringify(join(directory, 'new'))}, searched: [] })
        .start(${JSON.stringify(unit)})`
    execFileSync(process.execPath, ['--input-type=module-typescript', '-e', script])
    const modes = readdirSync(join(directory, 'new'), { recursive: true, encoding: 'utf8' }).map(
      (name) => `${name} ${(statSync(join(directory, 'new', name)).mode & 0o777).toString(8)}`,
    )
    expect(modes.toSorted()).toEqual([
      'k3s.service 644',
      'k3s.service.env 600',
      'kubepods.slice.d 755',
      `${podsOrder.path} 644`,
    ])
  })
})

describe('the order of pods at a shutdown', () => {
  it('is told to systemd once, where no image has done it', async () => {
    rmSync(join(directory, 'kubepods.slice.d'), { recursive: true })
    const services = systemdServices({ exec }, { directory, searched: [] })
    await services.start(unit)
    await services.start(unit)
    expect(readFileSync(join(directory, podsOrder.path), 'utf8')).toBe(podsOrder.text)
    expect(calls.filter((call) => call === 'daemon-reload')).toHaveLength(1)
  })
})

describe('systemctl', () => {
  it('is never waited for at a start, and only restarts what changed', async () => {
    const services = systemdServices({ exec }, { directory })
    await services.start(unit)
    expect(readFileSync(join(directory, 'k3s.service'), 'utf8')).toBe(
      unitText(unit, join(directory, 'k3s.service.env')),
    )
    expect(calls.filter((call) => !call.startsWith('show'))).toEqual(['restart --no-block k3s.service'])
    calls = []
    await services.start(unit)
    expect(calls.filter((call) => !call.startsWith('show'))).toEqual(['start --no-block k3s.service'])
  })

  it.each(['NeedDaemonReload=yes\n', 'LoadState=not-found\n'])(
    'reads all units again only where it does not know the new text: %s',
    async (answer) => {
      show = answer
      await systemdServices({ exec }, { directory }).start(unit)
      expect(calls.filter((call) => !call.startsWith('show'))).toEqual([
        'daemon-reload',
        'restart --no-block k3s.service',
      ])
    },
  )

  it('forgives a failed unit before it starts it', async () => {
    show = show.replace('inactive', 'failed')
    await systemdServices({ exec }, { directory }).start(unit)
    expect(calls).toContain('reset-failed k3s.service')
  })

  it('is not told to start what another unit of that name hides, until that one is gone', async () => {
    const preferred = join(directory, 'etc')
    const hiding = join(preferred, 'k3s.service')
    const services = systemdServices({ exec }, { directory, preferred })
    await services.start(unit)
    mkdirSync(preferred)
    writeFileSync(hiding, '[Service]\nExecStart=/usr/local/bin/k3s server\n')
    calls = []
    await expect(services.start(unit)).rejects.toMatchObject({
      code: 'ERR_SERVICE_HIDDEN',
      message: expect.stringContaining(hiding),
    })
    expect(calls).toEqual([])
    rmSync(hiding)
    show += 'NeedDaemonReload=yes\n'
    await services.start(unit)
    expect(calls).toContain('daemon-reload')
    expect(calls).toContain('restart --no-block k3s.service')
  })

  it('is waited for at a stop: nobody may write the data that are renamed next', async () => {
    writeFileSync(join(directory, 'k3s.service'), '')
    await systemdServices({ exec }, { directory }).stop('k3s')
    expect(calls).toContain('stop k3s.service')
    writeFileSync(join(directory, 'k3s.service'), '')
    show = 'LoadState=not-found\nActiveState=inactive\n'
    calls = []
    await systemdServices({ exec }, { directory }).stop('k3s')
    expect(calls.filter((call) => !call.startsWith('show'))).toEqual([])
  })

  it('is not started to say that there is no unit; one that somebody else put there counts', async () => {
    const services = systemdServices({ exec }, { directory, searched: [join(directory, 'others')] })
    expect(await services.state('k3s')).toMatchObject({ name: 'k3s', state: 'absent', pid: undefined })
    expect(calls).toEqual([])
    mkdirSync(join(directory, 'others'))
    writeFileSync(join(directory, 'others/k3s.service'), '')
    expect((await services.state('k3s')).state).toBe('stopped')
    expect(calls).toEqual([expect.stringContaining('show k3s.service')])
  })

  it('tells the last two runs apart in the journal, as all versions of systemd write it', async () => {
    const journal = [
      'the end of a run that began long ago',
      'k3s.service: Scheduled restart job, restart counter is at 1.',
      'Starting Lightweight Kubernetes (server)...',
      'time="t" level=info msg="Starting k3s..."',
      'one',
      'Starting k3s.service - Lightweight Kubernetes (server)...',
      'two',
    ]
    const reading: RunProgram = async (argv) => {
      calls.push(argv.join(' '))
      return { exitCode: 0, stdout: `${journal.join('\n')}\n`, stderr: '' }
    }
    const runs = await systemdServices({ exec: reading }, { directory }).runs?.('k3s')
    expect(runs).toEqual(['time="t" level=info msg="Starting k3s..."\none', 'two'])
    expect(calls).toEqual([expect.stringContaining('journalctl --unit=k3s.service')])
    const without: RunProgram = () => Promise.reject(new Error('no such program'))
    expect(await systemdServices({ exec: without }, { directory }).runs?.('k3s')).toEqual([])
  })

  it('gives a coded error with its words', async () => {
    writeFileSync(join(directory, 'k3s.service'), '')
    const failing: RunProgram = async () => ({
      exitCode: 1,
      stdout: '',
      stderr: 'no bus\n',
    })
    const state = systemdServices({ exec: failing }, { directory }).state('k3s')
    await expect(state).rejects.toMatchObject({ code: 'ERR_SERVICE', details: { detail: 'no bus' } })
  })

  it.each([
    ['LoadState=not-found\nActiveState=inactive', 'absent'],
    ['LoadState=loaded\nActiveState=activating', 'starting'],
    ['LoadState=loaded\nActiveState=active', 'running'],
    ['LoadState=loaded\nActiveState=failed\nResult=exit-code', 'failed'],
    ['LoadState=loaded\nActiveState=inactive', 'stopped'],
    ['LoadState=loaded\nActiveState=inactive\nJob=217', 'starting'],
  ])('%s means %s', (output, state) => {
    expect(readState('k3s', output).state).toBe(state)
  })
})

it('asks systemd about a running unit again once its process has ended', async () => {
  using main = spawn('sleep', ['600'])
  const services = systemdServices({ exec }, { directory })
  writeFileSync(join(directory, 'k3s.service'), '')
  show = `LoadState=loaded\nActiveState=active\nMainPID=${main.pid}\n`
  expect(await services.state('k3s')).toEqual(await services.state('k3s'))
  expect(calls).toHaveLength(1)
  main.kill()
  await once(main, 'exit')
  show = 'LoadState=loaded\nActiveState=failed\n'
  expect(await services.state('k3s')).toMatchObject({ state: 'failed' })
})
