// Proves when a boot is good: with examples of what is and is not an image's fault, and with properties: a machine that
// can do everything it could before is good, and the check never waits for something that another image would not fix.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { PodFinding } from '../../../src/core/model/pod-ports.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import { podConditions } from '../../../src/core/status/pods.ts'
import type { AgentHealth, HealthObservation } from '../../../src/os/model/health.ts'
import { baselineOf, bestOf, forConfig, judgeHealth } from '../../../src/os/model/health.ts'

const agent: AgentHealth = {
  connected: ['b', 'c'],
  answering: [],
  k3sReady: true,
  servers: 3,
  serversAlive: 3,
  waiting: '',
}
const well: HealthObservation = {
  configured: true,
  mounts: [{ path: '/config', fault: '', writable: true, freeShare: 0.5 }],
  wallClock: Date.UTC(2026, 0, 1),
  links: 1,
  linksOn: 1,
  linksUp: 1,
  dark: [],
  addressed: true,
  routed: true,
  ways: ['eth0'],
  agent,
}
const before = baselineOf(well)
const state = (
  observation: HealthObservation,
  tier: string,
  baseline: typeof before | null = before,
): string | undefined => judgeHealth(observation, baseline).tiers.find((each) => each.tier === tier)?.state

describe('the first boot after the installation', () => {
  it('needs a disk and an agent, and neither others nor k3s', () => {
    const alone = { ...well, agent: { ...agent, connected: [], k3sReady: false } }
    expect(judgeHealth(alone, null).verdict).toBe('good')
    const k3s = judgeHealth(alone, null).tiers.find(({ tier }) => tier === 'k3s')
    expect(k3s?.reasons).toEqual(['k3s is not ready, and was not known to be ready before'])
    expect(judgeHealth({ ...alone, agent: undefined }, null).verdict).toBe('waiting')
    const readOnly = [{ path: '/config', fault: '', writable: false, freeShare: 0.5 }]
    expect(judgeHealth({ ...alone, mounts: readOnly }, null)).toMatchObject({
      verdict: 'waiting',
      awaited: 'machine: /config is not writable',
    })
  })

  it('has enough where the configuration keeps the agent from starting, for no other image would help', () => {
    const mute = { ...well, configured: false, agent: undefined }
    expect(judgeHealth(mute, null).verdict).toBe('enough')
    // The image of before could read it.
    expect(judgeHealth(mute, before).verdict).toBe('waiting')
  })
})

it.each([null, { ...before, k3sReady: false }])('a k3s that is ready is called so: %j', (baseline) => {
  const k3s = judgeHealth(well, baseline).tiers.find(({ tier }) => tier === 'k3s')
  expect(k3s).toMatchObject({ state: 'good', reasons: ['k3s is ready'] })
})

describe('a boot after an upgrade', () => {
  it('needs one of the machines known before, unless there were none', () => {
    const apart = { ...agent, connected: ['stranger'], answering: ['b'] }
    expect(state({ ...well, agent: apart }, 'network')).toBe('waiting')
    expect(state({ ...well, agent: { ...apart, answering: [] } }, 'network')).toBe('enough')
    expect(state({ ...well, agent: { ...agent, connected: ['stranger', 'c'] } }, 'network')).toBe('good')
    const alone = baselineOf({ ...well, agent: { ...agent, connected: [] } })
    expect(state({ ...well, agent: { ...agent, connected: [] } }, 'network', alone)).toBe('good')
  })

  it('is excused where the others are off, and not where they can be reached', () => {
    const alone = { ...well, agent: { ...agent, connected: [], k3sReady: false, serversAlive: 1 } }
    expect(judgeHealth(alone, before)).toMatchObject({
      verdict: 'excused',
      awaited: expect.stringContaining('none of the 2 known peers is reachable') as unknown,
    })
    // They are there, and this image does not come to terms with them.
    expect(judgeHealth({ ...alone, agent: { ...alone.agent, answering: ['c'] } }, before)).toMatchObject({
      verdict: 'waiting',
      awaited: expect.stringContaining('is connected; 1 of them reachable') as unknown,
    })
  })

  it('is not excused behind NAT if a relay can be reached, and the agent does not connect to it', () => {
    const alone = { ...agent, connected: [], answeringRelays: ['relay.example.org'] }
    expect(judgeHealth({ ...well, agent: alone }, before)).toMatchObject({
      verdict: 'waiting',
      awaited: expect.stringContaining('nor relay relay.example.org, which is reachable') as unknown,
    })
  })

  it('needs sshd where it ran before', () => {
    const open = { ...well, sshd: true }
    expect(state({ ...well, sshd: false }, 'machine', baselineOf(open))).toBe('waiting')
    expect(state(open, 'machine', baselineOf(open))).toBe('good')
    expect(state({ ...well, sshd: false }, 'machine')).toBe('good')
  })

  it('with a new configuration is not excused where nobody can be reached: that may have the wrong address', () => {
    const alone = { ...well, agent: { ...agent, connected: [], serversAlive: 1 } }
    expect(judgeHealth(alone, before).verdict).toBe('excused')
    expect(judgeHealth(alone, forConfig(before)).verdict).toBe('waiting')
    expect(judgeHealth(alone, bestOf(before, forConfig(before))).verdict).toBe('waiting')
    expect(judgeHealth({ ...alone, linksUp: 0 }, forConfig(before)).verdict).toBe('excused')
  })

  it('is not excused where its own links lack something that they had', () => {
    const alone = { ...well, agent: { ...agent, connected: [] } }
    for (const loss of [{ links: 0 }, { linksOn: 0, linksUp: 0 }, { addressed: false }, { routed: false }]) {
      expect(state({ ...alone, ...loss }, 'network'), JSON.stringify(loss)).toBe('waiting')
    }
    // A baseline of an older version does not say what they had.
    expect(state(alone, 'network', { agent: true, peers: 'b', k3sReady: false, links: 1 })).toBe('waiting')
  })

  describe('of a machine that was alone', () => {
    const alone = { ...well, agent: { ...agent, connected: [], k3sReady: false } }
    const lonely = baselineOf(alone)
    const cut = { ...alone, linksUp: 0, addressed: false, routed: false }

    it('needs the carrier, the address and the default route that it had', () => {
      expect(judgeHealth(alone, lonely).verdict).toBe('good')
      expect(judgeHealth({ ...alone, routed: false }, lonely).awaited).toBe(
        'network: the default route is gone',
      )
      expect(judgeHealth({ ...alone, addressed: false, routed: false }, lonely).awaited).toBe(
        'network: no interface has an address any more; the default route is gone',
      )
      expect(judgeHealth({ ...cut, links: 0, linksOn: 0 }, lonely)).toMatchObject({
        verdict: 'waiting',
        awaited: expect.stringContaining('network: all 1 network interfaces are missing') as unknown,
      })
      // Left switched off: a cable would not be seen.
      expect(judgeHealth({ ...cut, linksOn: 0 }, lonely).verdict).toBe('waiting')
    })

    it('is excused where its cable is out, and asks for nothing that it did not have', () => {
      expect(judgeHealth(cut, lonely)).toMatchObject({
        verdict: 'excused',
        awaited: 'network: no interface has a carrier: check the cable and the switch',
      })
      expect(judgeHealth(cut, baselineOf(cut)).verdict).toBe('good')
      expect(judgeHealth(alone, baselineOf(cut)).verdict).toBe('good')
    })

    it('asks a baseline of an older version for links alone', () => {
      const old = { agent: true, peers: '', k3sReady: false, links: 1, full: '' }
      expect(judgeHealth(cut, old).verdict).toBe('good')
      expect(judgeHealth({ ...cut, links: 0, linksOn: 0 }, old).verdict).toBe('waiting')
      expect(judgeHealth(cut, { links: 'many', linksUp: '1' }).verdict).toBe('good')
    })
  })

  it('is excused without a carrier, and not without the link itself', () => {
    const silent = { ...well, linksUp: 0, agent: { ...agent, connected: [], k3sReady: false } }
    expect(judgeHealth(silent, before).verdict).toBe('excused')
    // An image that leaves the link switched off would not see a cable either.
    expect(judgeHealth({ ...silent, linksOn: 0 }, before).verdict).toBe('waiting')
    expect(judgeHealth({ ...silent, links: 0 }, before)).toMatchObject({
      verdict: 'waiting',
      awaited: expect.stringContaining('1 of 1 network interfaces are missing'),
    })
  })

  describe('of a machine with a second link that never loses its carrier', () => {
    const both = { ...well, links: 2, linksOn: 2, linksUp: 2 }
    // The switch of the site is off: no lease, no router, nobody.
    const cut = {
      ...both,
      linksUp: 1,
      dark: ['eth0'],
      routed: false,
      ways: [],
      agent: { ...agent, connected: [], k3sReady: false, serversAlive: 1 },
    }
    const alone = baselineOf({ ...both, agent: { ...agent, connected: [], k3sReady: false } })

    it('is excused where the other one lost its own', () => {
      expect(judgeHealth(cut, baselineOf(both))).toMatchObject({
        verdict: 'excused',
        awaited: expect.stringContaining('the interfaces with the default route have no carrier') as unknown,
      })
      expect(judgeHealth(cut, alone).verdict).toBe('excused')
    })

    it('is not excused where that has one, is missing or cannot be switched on, or somebody can be reached', () => {
      const faults = [
        { linksUp: 2, dark: [] },
        { links: 1, linksOn: 1, dark: [] },
        { linksOn: 1, dark: [] },
        // Another cable is out, and the image gets no lease.
        { dark: ['eth1'] },
      ]
      for (const baseline of [baselineOf(both), alone]) {
        for (const fault of faults)
          expect(state({ ...cut, ...fault }, 'network', baseline), JSON.stringify(fault)).toBe('waiting')
      }
      const reached = { ...cut, agent: { ...cut.agent, answering: ['b'] } }
      expect(state(reached, 'network', baselineOf(both))).toBe('waiting')
    })

    it('is not excused from k3s, which may have nothing to do with that cable', () => {
      const broken = { ...both, linksUp: 1, agent: { ...agent, k3sReady: false } }
      expect(state(broken, 'k3s', baselineOf(both))).toBe('waiting')
    })
  })

  it('needs k3s only if it was ready before, and is excused without a majority of servers', () => {
    const waiting = { ...well, agent: { ...agent, k3sReady: false, waiting: 'etcd has no leader' } }
    expect(judgeHealth(waiting, before).awaited).toBe(
      'k3s: k3s was ready before but is not ready yet: etcd has no leader',
    )
    expect(judgeHealth(waiting, baselineOf(waiting)).verdict).toBe('good')
    expect(state({ ...waiting, agent: { ...waiting.agent, serversAlive: 1 } }, 'k3s')).toBe('excused')
  })

  it('is not good where a partition is not mounted, though its directory can be written to', () => {
    const [fault, path] = ['nothing is mounted there', '/persist']
    const lost = { ...well, mounts: [{ path, fault, writable: true, freeShare: 0.5 }] }
    for (const baseline of [null, before]) {
      expect(judgeHealth(lost, baseline)).toMatchObject({
        verdict: 'waiting',
        awaited: 'machine: /persist is not mounted: nothing is mounted there; see `journalctl -k -g muster`',
      })
    }
  })

  it('is not blamed for a partition that was missing or read-only before', () => {
    for (const fault of ['nothing is mounted there', '']) {
      const lost = { ...well, mounts: [{ path: '/persist', fault, writable: false, freeShare: 0.5 }] }
      expect(judgeHealth(lost, before).verdict).toBe('waiting')
      expect(judgeHealth(lost, baselineOf(lost))).toMatchObject({ verdict: 'good', awaited: '' })
      expect(judgeHealth(lost, baselineOf(lost)).tiers[0]?.reasons).toContain(
        '/persist was already unavailable before the upgrade',
      )
      // Another one is another matter.
      const both = { ...lost, mounts: [...lost.mounts, { ...lost.mounts[0]!, path: '/config' }] }
      expect(judgeHealth(both, baselineOf(lost)).awaited).toMatch(/^machine: \/config [^|;]*/)
    }
  })

  it('is not blamed for a disk that was full before, nor for a clock that nobody set', () => {
    const full = {
      ...well,
      mounts: [{ path: '/persist', fault: '', writable: true, freeShare: 0.001 }],
      wallClock: 86_400_000,
    }
    expect(state(full, 'machine')).toBe('waiting')
    expect(state(full, 'machine', baselineOf(full))).toBe('good')
    expect(judgeHealth(full, baselineOf(full)).tiers[0]?.reasons).toContain(
      'the clock is not set (not a failure)',
    )
  })
})

describe('for every machine', () => {
  const observations: fc.Arbitrary<HealthObservation> = fc.record({
    configured: fc.boolean(),
    mounts: fc.array(
      fc.record({
        path: fc.constantFrom('/config', '/persist'),
        fault: fc.constantFrom('', 'nothing is mounted there'),
        writable: fc.boolean(),
        freeShare: fc.double({ min: 0, max: 1, noNaN: true }),
      }),
      { maxLength: 3 },
    ),
    wallClock: fc.integer({ min: 0, max: 2_000_000_000_000 }),
    links: fc.nat(3),
    linksOn: fc.nat(3),
    linksUp: fc.nat(3),
    dark: fc.subarray(['eth0', 'eth1']),
    addressed: fc.boolean(),
    routed: fc.boolean(),
    ways: fc.subarray(['eth0', 'eth1']),
    agent: fc.option(
      fc.record({
        connected: fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd'), { maxLength: 4 }),
        answering: fc.uniqueArray(fc.constantFrom('a', 'b', 'c', 'd'), { maxLength: 4 }),
        k3sReady: fc.boolean(),
        servers: fc.nat(3),
        serversAlive: fc.nat(3),
        waiting: fc.constant(''),
      }),
      { nil: undefined },
    ),
  })

  const isKept = ({ mounts }: HealthObservation): boolean =>
    mounts.every(({ fault, writable }) => fault === '' && writable)

  it('one that is as it was before is good, if its agent answers', () => {
    fc.assert(
      fc.property(observations, (observation) => {
        fc.pre(observation.agent !== undefined)
        expect(judgeHealth(observation, baselineOf(observation)).verdict).toBe('good')
      }),
    )
  })

  it('what is awaited is named, and nothing is awaited where all is good', () => {
    fc.assert(
      fc.property(observations, fc.option(observations), (observation, earlier) => {
        const { verdict, awaited, tiers } = judgeHealth(
          observation,
          earlier === null ? null : baselineOf(earlier),
        )
        expect(awaited === '').toBe(verdict === 'good')
        expect(tiers.some(({ state }) => state === verdict)).toBe(true)
        expect(tiers.every(({ reasons }) => reasons.length > 0)).toBe(true)
      }),
    )
  })

  it('a machine that cannot keep its state, or lost its agent with the upgrade, is never good nor excused', () => {
    fc.assert(
      fc.property(observations, observations, (observation, earlier) => {
        const baseline = { ...baselineOf(earlier), agent: true }
        fc.pre(observation.agent === undefined || (!isKept(observation) && isKept(earlier)))
        expect(judgeHealth(observation, baseline).verdict).toBe('waiting')
      }),
    )
  })
})

describe('pods', () => {
  const withPods = (finding: PodFinding): HealthObservation => ({
    ...well,
    agent: { ...agent, conditions: new ConditionLog().stamp(podConditions(finding, false), 0) },
  })
  const working = withPods({ kind: 'working' })
  const noDns = withPods({ kind: 'failed', check: 'DnsResolves', detail: 'SERVFAIL' })
  const noPods = withPods({ kind: 'failed', check: 'PodsStart', detail: 'it is Pending' })
  const noCni = withPods({ kind: 'no-network' })

  it.each([
    ['still work', working, working, ''],
    ['have lost DNS', working, noDns, 'k3s: Pods cannot resolve names: SERVFAIL'],
    ['had no DNS before', noDns, noDns, ''],
    ['had no DNS, and no longer start', noDns, noPods, 'k3s: The probe pod is not running: it is Pending'],
    ['have lost their CNI', working, noCni, 'k3s: Flannel is disabled, and no other CNI runs here yet'],
    ['never had a CNI', noCni, noCni, ''],
    ['have CoreDNS disabled now', working, withPods({ kind: 'no-dns' }), ''],
    ['fail after a version without checks', well, noDns, 'k3s: Pods cannot resolve names: SERVFAIL'],
  ])('that %s', (_, earlier, now, awaited) => {
    expect(judgeHealth(now, baselineOf(earlier))).toMatchObject({
      verdict: awaited ? 'waiting' : 'good',
      awaited,
    })
  })

  it('are not needed at the first boot', () => {
    expect(judgeHealth(noPods, null).verdict).toBe('good')
  })
})
