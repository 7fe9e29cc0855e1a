// Proves that `muster why` names the true cause first, once, and what to do about it.
import { describe, expect, it } from 'vitest'
import { buildStatus } from '../../../src/core/status/build-status.ts'
import { ConditionLog } from '../../../src/core/status/condition-log.ts'
import type { StatusInput } from '../../../src/core/status/types.ts'
import { autoCaveat, why } from '../../../src/core/status/why.ts'
import { Site, node } from '../planner/site.ts'
import { agreed, condition, inputOf, k3s, overlay, running, statusOf } from './support.ts'

describe('why', () => {
  it('has nothing to say of a node that has come all the way', () => {
    expect(why(statusOf(inputOf(running())), 0)).toEqual(['Nothing: this node is ready.'])
  })

  it('says that a machine was heard, if it has proven the token and accepts no connection', () => {
    const site = new Site(1)
    const dials = [
      { id: node(2), via: 'beacon', endpoint: '/ip4/192.0.2.2/tcp/4710', lastError: 'no response' },
    ] as const
    const input = inputOf(site, { bootstrap: { mode: 'expect', expect: 2 }, connected: [], dials })
    const text = why(statusOf(input), 0).join('\n')
    expect(text).toMatch(/heard, but not answering: 192\.0\.2\.2[^]*client isolation/)
    expect(text).not.toMatch(/not discovered|muster\.peers/)
  })

  it('blames the other of two machines, not its own cable', () => {
    const site = running(2)
    site.kill(node(2))
    const text = why(statusOf(inputOf(site, { connected: [] })), 0).join('\n')
    expect(text).toMatch(/Check that host-\S+ is powered on/)
    expect(text).not.toMatch(/this machine's cable|check it first/)
  })

  it('explains every false condition, also one that the core does not know, with its hint', () => {
    const ready = statusOf(inputOf(running()))
    for (const type of [...ready.conditions.map((one) => one.type), 'ApiAddress', 'AddedTomorrow']) {
      const failed = {
        type,
        status: 'false',
        reason: 'Broken',
        message: 'It broke.',
        hint: 'Mend it.',
        since: 0,
      } as const
      const conditions = [...ready.conditions.filter((one) => one.type !== type), failed]
      expect(why({ ...ready, conditions }, 0)).toEqual([`${type}: It broke. Mend it.`])
    }
  })

  it.each(['Waiting', 'NotStarted', 'Starting', 'NotGranted', 'Initialising'])(
    'explains the step %s if no wait does',
    (reason) => {
      const step = {
        type: 'K3sReady',
        status: 'false',
        reason,
        message: 'Not yet.',
        hint: '',
        since: 0,
      } as const
      expect(why({ ...statusOf(inputOf(running())), conditions: [step] }, 0)).toEqual(['K3sReady: Not yet.'])
    },
  )

  it('begins with the departure of a node that has left, whatever else is false', () => {
    const site = running(3)
    const left = {
      type: 'Departed',
      status: 'true',
      reason: '',
      message: 'Left.',
      hint: 'Stop.',
      since: 0,
    } as const
    site.set(node(2), { liveness: 'dead' })
    const status = statusOf(inputOf(site))
    expect(why({ ...status, conditions: [...status.conditions, left] }, 0)[0]).toBe('Left. Stop.')
  })

  it('names the journal of a k3s that is restarted for ever, on servers and on workers', () => {
    const site = running(4)
    const worker = site.plan?.body.assignments.find(({ role }) => role === 'worker')?.nodeId
    const crashing = { k3s: { ...k3s, ready: false, unit: 'starting', crashLooping: true } } as const
    expect(condition(inputOf(site, crashing), 'K3sReady')?.reason).toBe('CrashLooping')
    const linesOf = (self: string): string =>
      why(statusOf(inputOf(site, { ...crashing, self })), 0).join('\n')
    expect(linesOf(node(1))).toContain('K3sReady: k3s is crash-looping')
    expect(linesOf(node(1))).toContain('`journalctl -u k3s`')
    expect(linesOf(worker ?? '')).toContain('`journalctl -u k3s-agent`')
  })

  it('tells why k3s cannot be started', () => {
    const absent = {
      k3s: { ...k3s, ready: false, unit: 'absent' },
      k3sFailure: 'start: a unit hides it.',
    } as const
    expect(why(statusOf(inputOf(running(), absent)), 0).join('\n')).toContain('start: a unit hides it.')
  })

  it('puts the gravest first and says each thing once', () => {
    const clusterObstacle = { reason: 'AddressOverlap', message: 'overlaps.', hint: 'Change it.' }
    const quarantine = { reason: 'HardwareDiffers', message: 'another board.', hint: 'Wait.' } as const
    const lines = why(statusOf(inputOf(new Site(3), { clusterObstacle, quarantine })), 0)
    expect(lines.slice(0, 2)).toEqual([
      'IdentityTrusted: another board. Wait.',
      'AddressFree: overlaps. Change it.',
    ])
    expect(lines.filter((line) => line.startsWith('AddressFree'))).toHaveLength(1)
  })

  it('puts the true wait first before the charter, with its times, and blames nothing that is not due', () => {
    const bootstrap = { mode: 'expect', expect: 5 } as const
    const input = inputOf(new Site(3), {
      bootstrap,
      view: agreed(new Site(3).view(), bootstrap),
      connected: [],
      overlay: { ...overlay, up: false, detail: 'waiting for an address' },
      k3s: { ...k3s, installed: false, ready: false },
    })
    const log = new ConditionLog()
    buildStatus({ ...input, now: 1_000 }, log)
    const lines = why(buildStatus({ ...input, now: 61_000, discoveryAt: 62_000 }, log), 61_000)
    expect(lines[0]).toMatch(
      /^Waiting for nodes .*2 not discovered yet\. \(for 60s, retry in 1s\) Check that they are powered on/,
    )
    expect(lines[1]).toMatch(/^PeersFound: /)
    expect(lines.join(' ')).not.toMatch(/OverlayReady|tun/)
  })

  it('says how a wrong number is corrected where it stands', () => {
    const linesOf = (change: Partial<StatusInput>): string =>
      why(statusOf(inputOf(new Site(3), change)), 0).join('\n')
    const tooHigh = { bootstrap: { mode: 'expect', expect: 5 } } as const
    const tooLow = { identitiesSeen: 6 }
    for (const change of [tooHigh, tooLow]) {
      expect(linesOf({ ...change, bootstrapInToken: true })).toContain(
        '`muster token new --expect N --operator-key FILE`',
      )
      const configured = linesOf(change)
      expect(configured).toContain('Correct `expect` in the configuration of all machines')
      expect(configured).not.toContain('muster token new')
    }
  })

  it('says what auto does not promise, until the charter is made', () => {
    const auto = { bootstrap: { mode: 'auto' } } as const
    const lines = why(statusOf(inputOf(new Site(3), auto)), 0)
    expect(lines.at(-1)).toBe(autoCaveat)
    expect(lines.filter((line) => line.includes('timing'))).toHaveLength(1)
    expect(condition(inputOf(new Site(3), auto), 'Chartered')).toMatchObject({
      status: 'false',
      reason: 'Bet',
      message: autoCaveat,
    })
    expect(why(statusOf(inputOf(running(), auto)), 0)).not.toContain(autoCaveat)
  })
})
