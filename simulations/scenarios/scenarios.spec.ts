import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { sample } from '../../test/support/sample.ts'
import { planSchema } from '../plan/plan.ts'
import type { Claim, HostLook, Look } from './claims.ts'
import { claimForms, judgeClaim, readClaim, silent } from './claims.ts'
import { loadScenario, readScenario } from './load.ts'
import { formatReport, runScenario, simulateScenario } from './run.ts'
import type { Scenario } from './schema.ts'
import { scenarioPlan } from './to-plan.ts'
import { operatorHost, spanMs } from './syntax.ts'

const folder = new URL('.', import.meta.url).pathname
const examples = readdirSync(folder).filter((name) => name.endsWith('.yaml'))
/** The example that fails: the guide uses it to explain a failure. */
const failing = 'too-few-founders.yaml'

const base: Scenario = {
  name: 'a site',
  machines: 3,
  bootstrap: { expect: 3 },
  duration: '5m',
  expect: ['active within 2m'],
}

describe('reading', () => {
  it.each(examples)('takes %s', (name) => {
    expect(loadScenario(`${folder}${name}`).machines).toBeGreaterThan(0)
  })

  const head = 'name: x\nmachines: 3\nbootstrap: {expect: 3}\nduration: 5m\n'
  const wrong: readonly (readonly [
    text: string,
    line: number,
    column: number,
    path: string,
    message: RegExp,
  ])[] = [
    [`${head}expect: [never two clusters]\ntimline: []\n`, 6, 1, 'timline', /unknown key/],
    [`${head}expect:\n  - active at some time\n`, 6, 5, 'expect.0', /no expectation/],
    [`${head}expect:\n  - role of h4 is worker\n`, 6, 5, 'expect.0', /there is no h4/],
    [`${head}expect:\n  - active within 6m\n`, 6, 5, 'expect.0', /after the end/],
    [
      `${head}expect: [never two clusters]\ntimeline:\n  - at: 1m\n    pause: h9\n`,
      8,
      12,
      'timeline.0.pause',
      /there is no h9/,
    ],
    [
      `${head}expect: [never two clusters]\ntimeline:\n  - at: 1m\n    partition: h1 / h1\n`,
      8,
      16,
      'timeline.0.partition',
      /both sides/,
    ],
    [
      `${head}expect: [never two clusters]\ntimeline:\n  - at: 6m\n    pause: h1\n`,
      7,
      9,
      'timeline.0.at',
      /after the end/,
    ],
    [`${head}expect: [never two clusters]\ntimeline:\n  - at: 1m\n`, 7, 5, 'timeline.0', /nothing happens/],
    [
      `name: x\nmachines: 3\nbootstrap: {}\nduration: 5m\nexpect: [never active]\n`,
      3,
      12,
      'bootstrap',
      /one way/,
    ],
    [
      `name: x\nmachines: 3\nbootstrap: {expect: 3, voters: 'h1, h2'}\nduration: 5m\nexpect: [never active]\n`,
      3,
      12,
      'bootstrap',
      /one way/,
    ],
    ...withVoters('h1, h4', /there is no h4/),
    ...withVoters('h1, h2, h1', /twice/),
    ['', 1, 1, '', /empty/],
    ...inSite('boot_within: 10m', [6, 14, 'boot_within', /after the end/]),
    ...inSite('segments:\n  - h1, h7', [7, 5, 'segments.0', /there is no h7/]),
    ...inSite('no_path:\n  - h1 / h7', [7, 5, 'no_path.0', /there is no h7/]),
    ...inSite('workers: h7', [6, 10, 'workers', /there is no h7/]),
    ...inSite('zones: [h1, h7]', [6, 13, 'zones.1', /there is no h7/]),
    [
      `name: x\nmachines: 3\nbootstrap: {expect: 3, slack: 1}\nduration: 5m\nexpect: [never active]\n`,
      3,
      31,
      'bootstrap.slack',
      /together with `tolerate`/,
    ],
    ...inTimeline('at: 4m\n    pause: h3\n    for: 3m', [9, 10, 'timeline.0.for', /beyond the end/]),
    ...inTimeline('at: 1m\n    clone: h1\n    for: 3s', [9, 10, 'timeline.0.for', /no length/]),
    ...inTimeline('at: 1m\n    pause: h3\n  - at: 2m\n    start: h3', [
      8,
      12,
      'timeline.0.pause',
      /h3 is switched on only at 2m/,
    ]),
    ...inTimeline('at: 1m\n    pause: node-1', [8, 12, 'timeline.0.pause', /expected machines/]),
    ...inTimeline('at: 1m\n    leave: h4', [8, 12, 'timeline.0.leave', /there is no h4/]),
    ...inTimeline('at: 1m\n    leave: h3\n    for: 3s', [9, 10, 'timeline.0.for', /no length/]),
    ...inTimeline('at: 1m\n    control_plane: 9', [8, 20, 'timeline.0.control_plane', /7/]),
    ...inTimeline('at: 1m\n    partition: h1', [8, 16, 'timeline.0.partition', /expected two sides/]),
    ...inTimeline('at: 1m\n    rollback: h1', [7, 5, 'timeline.0', /needs `back`/]),
    ...inTimeline('at: 1m\n    pause: h1\n    wipe: h2', [8, 12, 'timeline.0.pause', /stands here already/]),
    ...inTimeline('at: 1m\n    power_cut: h1, h2\n    for: 2m\n  - at: 2m\n    wipe: h2', [
      11,
      11,
      'timeline.1.wipe',
      /h2 has been off since 1m, for 2m/,
    ]),
    ...inTimeline('at: 2m\n    wipe: h2\n  - at: 1m\n    stop: h2', [
      8,
      11,
      'timeline.0.wipe',
      /h2 has been off since 1m$/,
    ]),
    ...inTimeline('at: 0s\n    power_cut: h3', [8, 16, 'timeline.0.power_cut', /may have no power yet/]),
    [`${head}expect:\n  - h9 waits for machines 1/3\n`, 6, 5, 'expect.0', /there is no h9/],
    [`${head}expect:\n  - waits for machines 1/3 at 6m\n`, 6, 5, 'expect.0', /after the end/],
  ]

  function withVoters(voters: string, message: RegExp): typeof wrong {
    const text = `name: x\nmachines: 3\nbootstrap:\n  voters: ${voters}\nduration: 5m\nexpect: [never active]\n`
    return [[text, 4, 11, 'bootstrap.voters', message]]
  }

  function inSite(text: string, at: readonly [number, number, string, RegExp]): typeof wrong {
    return [[`${head}expect: [never two clusters]\n${text}\n`, ...at]]
  }

  function inTimeline(event: string, at: readonly [number, number, string, RegExp]): typeof wrong {
    return inSite(`timeline:\n  - ${event}`, at)
  }

  it.each(wrong)('says where %j is wrong', (text, line, column, path, message) => {
    const { value, diagnostics } = readScenario('site.yaml', text)
    expect(value).toBeUndefined()
    expect(diagnostics[0]).toMatchObject({ file: 'site.yaml', line, column, path })
    expect(diagnostics[0]?.message).toMatch(message)
  })

  it('names the key that was meant', () => {
    const { diagnostics } = readScenario('a.yaml', `${head}expect: [never active]\ntimline: []\n`)
    expect(diagnostics[0]?.suggestion).toBe('Did you mean `timeline`?')
  })
})

describe('scenarioPlan', () => {
  it('makes a valid plan of each example, the same for the same seed', () => {
    for (const name of examples) {
      const scenario = loadScenario(`${folder}${name}`)
      const plan = scenarioPlan(scenario, 3)
      expect(planSchema.parse(plan)).toEqual(plan)
      expect(scenarioPlan(scenario, 3)).toEqual(plan)
    }
  })

  it('turns events into faults, and a late start into a boot', () => {
    const plan = scenarioPlan(
      {
        ...base,
        timeline: [
          { at: '30s', partition: 'h1 > h2, h3', for: '10s' },
          { at: '1m', power_cut: 'all', for: '5s' },
          { at: '2m', start: 'h3' },
          { at: '3m', rollback: 'h2', back: '20s' },
        ],
      },
      1,
    )
    expect(plan.boots[2]).toBe(120_000)
    expect(plan.faults).toEqual([
      { kind: 'cut', at: 30_000, forMs: 10_000, from: [0], to: [1, 2], oneWay: true },
      ...[0, 1, 2].map((node) => {
        const [keeps, torn] = [expect.any(Boolean), expect.any(Boolean)]
        return { kind: 'power-cut', at: 60_000, forMs: 5_000, node, keeps, torn }
      }),
      { kind: 'rollback', at: 180_000, forMs: 1_000, node: 1, backMs: 20_000 },
    ])
  })

  it('knows the founders by their numbers, and numbers the orders by their time', () => {
    const plan = scenarioPlan(
      {
        ...base,
        bootstrap: { voters: 'h3, h1' },
        timeline: [
          { at: '3m', control_plane: 1 },
          { at: '2m', leave: 'h1' },
          { at: '1m', control_plane: 3 },
        ],
      },
      1,
    )
    expect(planSchema.parse(plan)).toEqual(plan)
    expect(plan.bootstrap).toEqual({ mode: 'voters', voters: [2, 0] })
    expect(plan.faults).toEqual([
      { kind: 'leave', at: 120_000, node: 0 },
      { kind: 'order', at: 60_000, node: 0, controlPlane: 3, serial: 1 },
      // h1 has left by then.
      { kind: 'order', at: 180_000, node: 1, controlPlane: 1, serial: 2 },
    ])
  })
})

describe('judging', () => {
  const idle: HostLook = { clusterId: undefined, isActive: false, isReady: false, role: '', waiting: [] }
  const waits: HostLook = { ...idle, waiting: [{ for: 'machines', have: 3, need: 5 }] }
  const worker: HostLook = { clusterId: 'a', isActive: true, isReady: true, role: 'worker', waiting: [] }
  const server = { ...worker, role: 'control-plane' }
  const looks: readonly Look[] = [
    { atMs: 1_000, hosts: [idle, undefined, undefined] },
    { atMs: 2_000, hosts: [waits, idle, undefined] },
    { atMs: 3_000, hosts: [worker, idle, server] },
    { atMs: 4_000, hosts: [worker, { ...worker, isReady: false, clusterId: 'b' }, server] },
  ]
  const judge = (text: string): string => judgeClaim(readClaim(text) as Claim, looks)

  it('knows every form that it names', () => {
    for (const form of claimForms) expect(readClaim(form), form).toBeDefined()
  })

  it.each([
    ['active within 3s', ''],
    ['active within 2s', 'it was active only after 3.0s'],
    ['active within 500ms after 3s', ''],
    ['all active within 4s', ''],
    ['all active within 3s', 'it was active only after 4.0s'],
    ['never chartered', 'it was chartered after 3.0s'],
    ['never two clusters', 'there was a second cluster after 4.0s'],
    ['waits for machines 3/5', ''],
    ['h1 waits for machines 3/5 at 2s', ''],
    ['h2 waits for machines 3/5 at 2s', 'what was awaited then: h1 waits for machines 3/5, h2 idle, h3 off'],
    ['role of h1 is worker', ''],
    ['role of h1 is control-plane', 'at the end it is worker'],
    ['h1 is off', 'at the end it is on'],
  ])('%s', (text, why) => {
    expect(judge(text)).toBe(why)
  })

  it('counts a cluster that follows the end of another one', () => {
    const inTurn = [worker, undefined, worker, { ...worker, clusterId: 'b' }]
    const claim = readClaim('never two clusters') as Claim
    const looksAt = inTurn.map((host, index) => ({ atMs: 1_000 * index, hosts: [host] }))
    expect(judgeClaim(claim, looksAt)).toBe('there was a second cluster after 3.0s')
    expect(judgeClaim(claim, looksAt.slice(0, 3))).toBe('')
  })

  it('asks of all that it goes on to be true: who is off is left out, and comes back', () => {
    const after = [undefined, idle, idle, worker].map((host, index) => ({
      atMs: 1_000 * index,
      hosts: [host, worker],
    }))
    const claim = (text: string): string => judgeClaim(readClaim(text) as Claim, after)
    expect(claim('all ready within 2s')).toBe('it was ready only after 3.0s')
    expect(claim('all ready within 3s')).toBe('')
    expect(claim('all ready within 500ms')).toBe('')
  })

  it('asks of a plan that some server serves it, and of machines that they answer', () => {
    const judged = (text: string, hosts: Look['hosts']): string =>
      judgeClaim(readClaim(text) as Claim, [{ atMs: 1_000, hosts }])
    expect(judged('active within 2s', [{ ...server, isReady: false }, worker])).toContain('never was active')
    expect(judged('all ready within 2s', [server, silent])).toBe('it never was ready: h1 ready, h2 silent')
  })

  it('counts servers that work', () => {
    const hosts = [server, worker, { ...server, isReady: false }, undefined]
    const judged = (text: string): string => judgeClaim(readClaim(text) as Claim, [{ atMs: 5_000, hosts }])
    expect(judged('1 server within 5s')).toBe('')
    expect(judged('2 servers within 2s after 4s')).toBe('there were 1 at the end of that time')
    expect(judged('1 server within 2s')).toBe('nobody looked')
  })

  it('tells what is there where the state never came', () => {
    expect(judge('all ready within 4s')).toBe('it never was ready: h1 ready, h2 active, h3 ready')
  })
})

describe('the guide', () => {
  const guide = readFileSync(new URL('../../docs/internals/scenarios.md', import.meta.url), 'utf8')
  /** Moments of virtual time differ with every change of the core. */
  const timeless = (text: string): string => text.replaceAll(/\d+\.\ds/g, '…s')

  const passing = examples.filter((name) => name !== failing)

  it.each(sample(passing, passing.length))('points to %s, which passes', async (name) => {
    expect((await runScenario(`${folder}${name}`)).passed).toBe(true)
  })

  it.each([failing])('shows %s, and what comes of it', async (name) => {
    const [, ...yaml] = readFileSync(`${folder}${name}`, 'utf8').split('\n')
    expect(guide).toContain(`\`\`\`yaml\n${yaml.join('\n')}\`\`\`\n`)
    const report = await runScenario(`${folder}${name}`)
    expect(timeless(guide)).toContain(timeless(`\`\`\`\n${formatReport(report)}`))
    const seeds = report.claims.flatMap(({ failures }) => failures.map(({ seed }) => seed))
    expect(report.passed).toBe(false)
    expect(guide).toContain(`--replay simulations/failures/${name.replace('.yaml', '')}-${seeds[0]}.json`)
  })
})

describe('simulateScenario', () => {
  it('holds what holds, and says in which seed what does not', async () => {
    const scenario = { ...base, expect: ['active within 2m', 'never chartered', 'role of h1 is worker'] }
    const { passed, claims } = await simulateScenario(scenario, { seeds: 2, seedStart: 5 })
    expect(passed).toBe(false)
    expect(claims.map(({ failures }) => failures.map(({ seed }) => seed))).toEqual([[], [5, 6], [5, 6], []])
  })

  it('founds with the voters of the file, and carries out an order that is older than the cluster', async () => {
    const scenario: Scenario = {
      ...base,
      machines: 5,
      bootstrap: { voters: 'h1, h2, h3' },
      timeline: [{ at: '0s', control_plane: 5 }],
      expect: ['h1', 'h2', 'h3', 'h4', 'h5'].map((host) => `role of ${host} is control-plane`),
    }
    const { claims } = await simulateScenario(scenario, { seeds: 1 })
    expect(claims.flatMap(({ failures }) => failures)).toEqual([])
  })

  it('finds a site dead whose machines stand still or lost their majority', async () => {
    const timeline = [{ at: '2m', pause: 'h1, h2' }]
    const expected = ['all ready within 1m after 3m', 'active within 1m after 3m']
    const { claims } = await simulateScenario({ ...base, timeline, expect: expected }, { seeds: 1 })
    expect(claims.map(({ failures }) => failures.length)).toEqual([1, 1, 0])
  })

  it('spreads servers over zones, and leaves out who is a worker only', async () => {
    const scenario: Scenario = {
      ...base,
      machines: 5,
      bootstrap: { expect: 5 },
      workers: 'h1',
      zones: ['h1, h2, h3', 'h4', 'h5'],
      expect: ['role of h1 is worker', 'role of h4 is control-plane', 'role of h5 is control-plane'],
    }
    const { claims } = await simulateScenario(scenario, { seeds: 3 })
    expect(claims.flatMap(({ failures }) => failures)).toEqual([])
  })

  it('reports what it saw when it is stopped, and passes nothing that never ran', async () => {
    let runs = 0
    const report = await simulateScenario(base, { seeds: 3, stop: () => runs > 0, onRun: () => void runs++ })
    expect(report).toMatchObject({ passed: false, missing: 2 })
    expect(report.claims.map((claim) => claim.runs)).toEqual([1, 1])
    expect(formatReport(report)).toContain('interrupted, 2 runs were not made; nothing has failed so far')
  })
})

describe('operatorHost', () => {
  const timeline = [
    { at: '1m', start: 'h1' },
    { at: '2m', power_cut: 'h1, h2', for: '30s' },
    { at: '4m', pause: 'all' },
  ]

  it.each([
    ['30s', 1],
    ['90s', 0],
    ['2m', 2],
    ['3m', 0],
    // Nobody answers: the order waits for the first.
    ['5m', 0],
  ])('at %s is the first machine that answers', (at, host) => {
    expect(operatorHost({ ...base, timeline }, spanMs(at))).toBe(host)
  })
})
