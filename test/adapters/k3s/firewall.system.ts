// Proves that only the team can reach the API before `active` (S14), and that the pod network accepts frames only from
// the overlay: real nftables and real connections in a separate network namespace.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { FirewallWatch } from '../../../src/adapters/k3s/firewall-watch.ts'
import {
  ApiFirewall,
  readAccess,
  removeAccess,
  rulesFor,
  setAccess,
} from '../../../src/adapters/k3s/firewall.ts'
import { accessKeyOf } from '../../../src/core/k3s/files.ts'
import type { AccessRule, ApiAccess } from '../../../src/core/k3s/types.ts'
import type { RunProgram, ServiceManager } from '../../../src/core/ports.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { reapNamespaces } from '../../support/reaper.ts'

const ruleOf = (allow: ApiAccess, ...barred: readonly string[]): AccessRule => ({ allow, barred })

const inside = `k3s-guard-${process.pid}-in`
const outside = `${inside}-out`

function run(...argv: readonly string[]): { status: number | null; stdout: string; stderr: string } {
  const [program = '', ...rest] = argv
  return spawnSync(program, rest, { encoding: 'utf8' })
}

const mayRun =
  process.getuid?.() === 0 && run('nft', '--version').status === 0 && run('ip', 'netns', 'list').status === 0

/** Programs run inside the namespace. */
const exec: RunProgram = async (argv, options = {}) => {
  const result = spawnSync('ip', ['netns', 'exec', inside, ...argv], {
    encoding: 'utf8',
    input: options.input ?? '',
  })
  return { exitCode: result.status ?? 1, stdout: result.stdout, stderr: result.stderr }
}

/** No answer for this long means a dropped packet. `setImmediate` lets a delayed process read an answer first. */
const silenceMs = 500

/** Whether somebody at `from` reaches a port of the guarded machine: refused counts, silence does not. */
function reaches(from: string, port: number, host = '10.9.0.1'): boolean {
  const script = `
    const socket = require('net').connect({ host: '${host}', port: ${port}, localAddress: '${from}' })
    socket.on('error', (error) => { console.log(error.code); process.exit() })
    setTimeout(() => setImmediate(() => { console.log('silence'); process.exit() }), ${silenceMs})`
  const { stdout } = run('ip', 'netns', 'exec', outside, process.execPath, '-e', script)
  if (stdout.includes('ECONNREFUSED')) return true
  if (stdout.trim() !== 'silence') throw new Error(`unexpected: ${stdout}`)
  return false
}

/** The same of a UDP port, on which nobody listens: the machine says so, or its guard says nothing. */
function reachesUdp(address: string, port: number): boolean {
  const script = `
    const socket = require('dgram').createSocket('udp4')
    socket.on('error', (error) => { console.log(error.code); process.exit() })
    socket.connect(${port}, '${address}', () => socket.send('x'))
    setTimeout(() => setImmediate(() => { console.log('silence'); process.exit() }), ${silenceMs})`
  const { stdout } = run('ip', 'netns', 'exec', outside, process.execPath, '-e', script)
  if (stdout.includes('ECONNREFUSED')) return true
  if (stdout.trim() !== 'silence') throw new Error(`unexpected: ${stdout}`)
  return false
}

describe.skipIf(!mayRun)(`the guard${mayRun ? '' : ' (NOT RUN: needs root, nft and ip netns)'}`, () => {
  beforeAll(() => {
    reapNamespaces(`k3s-guard-${process.pid}`)
    for (const command of [
      `netns add ${inside}`,
      `netns add ${outside}`,
      `-n ${inside} link set lo up`,
      `-n ${inside} link add muster-g type veth peer name muster-g netns ${outside}`,
      `-n ${inside} addr add 10.9.0.1/24 dev muster-g`,
      `-n ${outside} addr add 10.9.0.2/24 dev muster-g`,
      `-n ${outside} addr add 10.9.0.3/24 dev muster-g`,
      `-n ${inside} link set muster-g up`,
      `-n ${outside} link set muster-g up`,
      `-n ${inside} link add muster0 type veth peer name muster0 netns ${outside}`,
      `-n ${inside} addr add 10.144.0.1/24 dev muster0`,
      `-n ${outside} addr add 10.144.0.2/24 dev muster0`,
      `-n ${inside} link set muster0 up`,
      `-n ${outside} link set muster0 up`,
      `-n ${inside} link add cni0 type veth peer name cni0 netns ${outside}`,
      `-n ${inside} addr add 10.42.0.1/24 dev cni0`,
      `-n ${outside} addr add 10.42.0.2/24 dev cni0`,
      `-n ${inside} link set cni0 up`,
      `-n ${outside} link set cni0 up`,
    ]) {
      const result = run('ip', ...command.split(' '))
      if (result.status !== 0) throw new Error(`ip ${command}: ${result.stderr}`)
    }
  })

  afterAll(() => {
    run('ip', 'netns', 'del', inside)
    run('ip', 'netns', 'del', outside)
  })

  it('lets the team in and nobody else, then everybody, and knows which', async () => {
    expect(await readAccess(exec)).toBe('')
    expect(reaches('10.9.0.3', 6443)).toBe(true)

    const team = ruleOf(['10.9.0.2', 'fd00::2'])
    await setAccess(exec, team)
    expect(await readAccess(exec)).toBe(accessKeyOf(team))
    expect(reaches('10.9.0.2', 6443)).toBe(true)
    for (const port of [6443, 2379, 2380]) expect(reaches('10.9.0.3', port), String(port)).toBe(false)
    expect(reaches('10.9.0.3', 22)).toBe(true)

    await setAccess(exec, ruleOf('all'))
    expect(await readAccess(exec)).toBe(accessKeyOf(ruleOf('all')))
    expect(reaches('10.9.0.3', 6443)).toBe(true)
    expect(reaches('10.9.0.3', 2379)).toBe(false)
  })

  it('lets the pods of the machine itself reach the API, and never etcd', async () => {
    for (const access of [['10.9.0.2'], 'all'] as const) {
      await setAccess(exec, ruleOf(access))
      expect(reaches('10.42.0.2', 6443, '10.42.0.1')).toBe(true)
      expect(reaches('10.42.0.2', 2379, '10.42.0.1')).toBe(false)
    }
  })

  it('takes frames of the network of the pods from the overlay alone', async () => {
    for (const access of [['10.9.0.2'], 'all'] as const) {
      await setAccess(exec, ruleOf(access))
      expect(reachesUdp('10.9.0.1', 8472)).toBe(false)
      expect(reachesUdp('10.144.0.1', 8472)).toBe(true)
      // Its encrypted kind, and everything else.
      expect(reachesUdp('10.9.0.1', 51820)).toBe(true)
    }
  })

  it.each([ruleOf('all', '10.9.0.3', 'fe80::3'), ruleOf(['10.9.0.2', '10.9.0.3'], '10.9.0.3')])(
    'keeps banned machines from k3s, whatever else is allowed, and from nothing else',
    async (rule) => {
      await setAccess(exec, rule)
      expect(await readAccess(exec)).toBe(accessKeyOf(rule))
      for (const port of [6443, 10_250, 2379]) expect(reaches('10.9.0.3', port), String(port)).toBe(false)
      for (const port of [6443, 10_250]) expect(reaches('10.9.0.2', port), String(port)).toBe(true)
      expect(reaches('10.9.0.3', 22)).toBe(true)
    },
  )

  it('limits the API and the kubelet to the cluster and the networks that are named', async () => {
    const from = ['10.9.0.3', '10.9.0.0/31', '0.0.0.0/31', '::/0']
    const access = (port: number): readonly boolean[] => [
      reaches('10.9.0.3', port),
      reaches('10.9.0.2', port),
      reaches('10.144.0.2', port, '10.144.0.1'),
      reaches('10.42.0.2', port, '10.42.0.1'),
    ]
    await setAccess(exec, ruleOf('all'), from)
    for (const port of [6443, 10_250]) expect(access(port), String(port)).toEqual([true, false, true, true])
    expect(access(2379)).toEqual([false, false, true, false])
    expect(reaches('10.9.0.2', 22)).toBe(true)
    expect(await readAccess(exec, from)).toBe(accessKeyOf(ruleOf('all')))
    expect(await readAccess(exec), 'these rules are of other settings').toBe('')

    await setAccess(exec, ruleOf(['10.144.0.2']), from)
    expect(reaches('10.9.0.3', 6443), 'the cluster is not active yet').toBe(false)
    expect(access(10_250)).toEqual([true, false, true, true])

    await setAccess(exec, ruleOf('all'), [])
    for (const port of [6443, 10_250]) expect(access(port), String(port)).toEqual([false, false, true, true])
  })

  it('has its rules back after a reload of the firewall, without an agent', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'muster-guard-'))
    const programs: ChildProcess[] = []
    const services: Pick<ServiceManager, 'start' | 'stop'> = {
      start: async ({ command: [program = '', ...args] }) => {
        const quick = args.map((word) => word.replace('sleep 10', 'sleep 0.2'))
        programs.push(spawn('ip', ['netns', 'exec', inside, program, ...quick]))
      },
      stop: async () => {
        for (const program of programs) {
          program.kill()
          await once(program, 'exit')
        }
      },
    }
    const apiFirewall = new ApiFirewall({ exec, from: [], watch: new FirewallWatch(services, directory) })
    try {
      await apiFirewall.set(ruleOf('all'))
      run('ip', 'netns', 'exec', inside, 'nft', 'flush', 'ruleset')
      await vi.waitFor(() => expect(reaches('10.9.0.3', 6443)).toBe(false), 10_000 * timeFactor)
      expect(await readAccess(exec, [])).toBe(accessKeyOf(ruleOf('all')))
    } finally {
      await apiFirewall.set(undefined)
      rmSync(directory, { recursive: true })
    }
    await new Promise((resolve) => setTimeout(resolve, 500))
    expect(await readAccess(exec, [])).toBe('')
  })

  it('lets no text of a plan become a rule, and opens nothing because of it', async () => {
    const odd = ['10.9.0.3 } accept; #', '0.0.0.0/0', 'fe80::1%"', '\n', '', '010.009.000.003']
    await setAccess(exec, ruleOf(odd))
    expect(reaches('10.9.0.3', 6443)).toBe(false)
    await setAccess(exec, ruleOf(odd, ...odd))
    expect(await readAccess(exec)).toBe(accessKeyOf(ruleOf(odd, ...odd)))
    expect(reaches('10.9.0.3', 6443)).toBe(false)
    expect(reaches('10.9.0.3', 22)).toBe(true)
  })

  it('replaces its rules instead of adding to them', async () => {
    await setAccess(exec, ruleOf(['10.9.0.2']))
    await setAccess(exec, ruleOf(['10.9.0.3']))
    const { stdout } = run('ip', 'netns', 'exec', inside, 'nft', 'list', 'table', 'inet', 'muster')
    expect(stdout).not.toContain('10.9.0.2')
    expect(stdout.match(/counter.*drop/g)).toHaveLength(1)
  })

  it('leaves nothing behind when it is taken away, and may be told so twice', async () => {
    await setAccess(exec, ruleOf('all'))
    await removeAccess(exec)
    await removeAccess(exec)
    expect(run('ip', 'netns', 'exec', inside, 'nft', 'list', 'tables').stdout).toBe('')
    expect(reaches('10.9.0.3', 2379)).toBe(true)
  })
})

describe('without nftables', () => {
  it('is a coded error, and no rule is seen', async () => {
    const missing: RunProgram = () => Promise.reject(new Error('spawn nft ENOENT'))
    await expect(setAccess(missing, ruleOf('all'))).rejects.toMatchObject({ code: 'ERR_API_GUARD' })
    expect(await readAccess(missing)).toBe('')
  })
})

describe('the script', () => {
  it('closes the port to all where the team has no address yet', () => {
    expect(rulesFor(ruleOf([]))).not.toContain('saddr')
    expect(rulesFor(ruleOf([]))).toContain('drop')
  })
})
