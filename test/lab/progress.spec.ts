// Proves how a lab's progress is judged and displayed: golden lines, a redrawn table, and what counts as reached.
import { Writable } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import { describe, expect, it } from 'vitest'
import type { StatusResource } from '../../src/api/resources.ts'
import { type HostObservation, judgeGoal } from '../../src/lab/observe.ts'
import { hostPresentation, lineOf, ProgressView } from '../../src/lab/progress.ts'
import { statusFixture } from '../support/status-fixture.ts'

const waiting: HostObservation = { name: 'h1', agent: 'running', status: statusFixture() }
const active: HostObservation = {
  name: 'h2',
  agent: 'running',
  status: statusFixture({
    phase: 'k3s',
    waiting: [],
    note: 'the control plane is ready',
    plan: { clusterId: 'c1', generation: 2, hash: 'ab', phase: 'active', epoch: 0, level: 1 },
    assignment: { role: 'worker', name: 'h2', address4: '10.144.0.7', address6: 'fd00::7', reason: '' },
  }),
}
const dead: HostObservation = { name: 'h3', agent: 'stopped', status: undefined }

describe('lineOf', () => {
  it('says phase, plan, role and what is awaited', () => {
    expect([waiting, active, dead].map(lineOf)).toEqual([
      'h1  membership  waiting for machines 2/3 (missing h3)',
      'h2  k3s  plan 2 active  worker 10.144.0.7  the control plane is ready',
      'h3  agent stopped',
    ])
  })
})

describe('judgeGoal', () => {
  const withPlan = (change: Partial<StatusResource>): HostObservation => ({
    ...active,
    status: { ...active.status!, ...change },
  })

  it('wants all hosts, and tells who lacks what', () => {
    expect(judgeGoal('active', [active])).toMatchObject({ reached: true, lacking: [] })
    expect(judgeGoal('active', [waiting, active, dead])).toEqual({
      reached: false,
      failure: '',
      lacking: ['h1: waiting for machines 2/3 (missing h3)', 'h3: agent stopped: see `lab logs h3`'],
    })
    expect(judgeGoal('active', [])).toMatchObject({ reached: false })
  })

  it('tells chartered, active and ready apart', () => {
    const granted = withPlan({ plan: { ...active.status!.plan!, phase: 'granted' } })
    expect(judgeGoal('chartered', [granted]).reached).toBe(true)
    expect(judgeGoal('active', [granted]).reached).toBe(false)
    expect(judgeGoal('ready', [active]).reached).toBe(false)
    const k3sReady = {
      type: 'K3sReady',
      status: 'true',
      reason: 'Ready',
      message: '',
      hint: '',
      since: 0,
    } as const
    expect(judgeGoal('ready', [withPlan({ conditions: [k3sReady] })]).reached).toBe(true)
  })

  it('gives up at once on two clusters, and where no agent is left', () => {
    const other = withPlan({ plan: { ...active.status!.plan!, clusterId: 'c2' } })
    expect(judgeGoal('active', [active, other]).failure).toBe('there are 2 clusters')
    expect(judgeGoal('active', [dead, dead]).failure).toBe('every agent has exited')
  })
})

describe('ProgressView', () => {
  it('says only what changed where there is no terminal', () => {
    const out = new Sink()
    const view = new ProgressView(out, hostPresentation)
    view.show([waiting, dead], 0)
    view.show([waiting, dead], 500)
    view.show([waiting, active], 12_340)
    expect(out.text.split('\n')).toEqual([
      '   0.0 s  h1  membership  waiting for machines 2/3 (missing h3)',
      '   0.0 s  h3  agent stopped',
      '  12.3 s  h2  k3s  plan 2 active  worker 10.144.0.7  the control plane is ready',
      '',
    ])
  })

  it('redraws in place on a terminal, cut to its width', () => {
    const out = Object.assign(new Sink(), { isTTY: true, columns: 40 })
    const view = new ProgressView(out, hostPresentation)
    view.show([waiting, dead], 0)
    expect(out.text).not.toContain('\u001B[6A')
    view.show([waiting, active], 500)
    expect(out.text).toContain('\u001B[6A')
    const widest = Math.max(
      ...stripVTControlCharacters(out.text)
        .split(/[\r\n]/)
        .map((line) => line.length),
    )
    expect(widest).toBeLessThan(40)
  })

  it('fills in a table whose columns stay in place, and ends without the clock', () => {
    const out = Object.assign(new Sink(), { isTTY: true, columns: 80 })
    const view = new ProgressView(out, hostPresentation)
    const written = (action: () => void): readonly string[] => {
      out.text = ''
      action()
      return stripVTControlCharacters(out.text)
        .split(/[\r\n]/)
        .filter(Boolean)
    }
    expect(written(() => view.show([waiting, { ...dead, name: 'h2' }], 0))).toEqual([
      'HOST  ROLE           ADDRESS         STATUS',
      'h1    -              -               waiting for machines 2/3 (missing h3)',
      'h2    -              -               agent stopped: see `lab logs h2`',
      '0 s elapsed',
    ])
    expect(written(() => view.show([waiting, active], 500))).toEqual([
      'h2    worker         10.144.0.7      the control plane is ready',
    ])
    expect(written(() => view.show([waiting, active], 1_000))).toEqual(['1 s elapsed'])
    expect(written(() => view.end())).toEqual([])
    expect(out.text).toMatch(/\[6A\n{4}.\[J$/)
  })

  it('shows a protocol term in plain words, and only the names of hosts', () => {
    const wait = {
      ...waiting.status!.waiting[0]!,
      for: 'initialiser',
      have: 0,
      need: 1,
      missing: ['h2 (nJQHSk)', '2 unknown'],
    }
    const host = { ...waiting, status: statusFixture({ waiting: [wait] }) }
    expect(hostPresentation.statusOf(host)).toBe('waiting for the first server (h2)')
  })

  it.each([80, 100, 120])('shows what each host waits for on a terminal of %i columns', (columns) => {
    const out = Object.assign(new Sink(), { isTTY: true, columns })
    const server = {
      ...active.status!.assignment!,
      role: 'control-plane',
      address4: '10.144.162.243',
    } as const
    const chartered = { ...active.status!.plan!, phase: 'chartered' } as const
    const status = statusFixture({ phase: 'membership', assignment: server, plan: chartered })
    new ProgressView(out, hostPresentation).show([{ ...active, status }], 0)
    expect(out.text).toContain('waiting for machines 2/3 (missing h3)\n')
  })
})

class Sink extends Writable {
  text = ''
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString()
    done()
  }
}
