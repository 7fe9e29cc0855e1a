// Proves that a site says each thing once, whichever node dies, and whatever the uplink does.
import { beforeEach, expect, it } from 'vitest'
import { alertsMax } from '../../../src/agent/features/alerts/wire.ts'
import { Refusal } from '../../../src/system/refusal.ts'
import { isExhaustive } from '../../support/sample.ts'
import { AlertingSite } from './site.ts'

const all = ['h1', 'h2', 'h3', 'h4']
const noUplink = new Error('no route')
let site: AlertingSite
beforeEach(async () => {
  site = new AlertingSite()
  await site.start(...all)
  await site.minutes(1)
})

it.each(['h1', 'h4'])(
  'reports %s within 15 s after it has been dead for five minutes, and its return',
  async (node) => {
    site.stop(node)
    expect(await site.minutes(4.9)).toEqual([])
    expect(await site.minutes(0.35)).toEqual([`+NodeUnreachable/${node}`])
    expect(await site.minutes(10)).toEqual([])
    await site.start(node)
    expect(await site.minutes(10)).toEqual([`-NodeUnreachable/${node}`])
  },
)

it('has a worker report the loss of all servers in one message, without its symptoms', async () => {
  site.stop('h1', 'h2', 'h3')
  const fired = '+QuorumLost/NoQuorum +NodeUnreachable/h1 +NodeUnreachable/h2 +NodeUnreachable/h3'
  expect(await site.minutes(10)).toEqual([fired])
  await site.start('h1', 'h2', 'h3')
  expect((await site.minutes(10)).join(' ').split(' ').toSorted()).toEqual(
    fired.replaceAll('+', '-').split(' ').toSorted(),
  )
})

it('is silent during a slow planned reboot, until the node counts as not back', async () => {
  site.rollout = { reason: 'Restarting', nodes: [{ nodeId: 'h1', progress: 'restarting' }] }
  site.problems = { h2: ['VolumesAvailable/VolumesUnreachable'], h3: ['K3sDiskSpace/DiskFull'] }
  site.stop('h1')
  expect(await site.minutes(15)).toEqual(['+DiskFull/h3'])
  site.rollout.reason = 'NotBack'
  expect(await site.minutes(6)).toEqual(['+VolumeUnavailable/VolumesUnreachable', '+NodeUnreachable/h1'])
})

it.each(['h1', 'h2', 'h3'])('reports the volume of a dead %s within a minute', async (node) => {
  site.problems = Object.fromEntries(
    ['h1', 'h2', 'h3'].map((one) => [one, ['VolumesAvailable/VolumesUnreachable']]),
  )
  site.stop(node)
  expect(await site.minutes(0.75)).toEqual(['+VolumeUnavailable/VolumesUnreachable'])
})

it('reports a volume within a minute also when the quorum is lost with it', async () => {
  site.problems = { h3: ['VolumesAvailable/VolumesUnreachable', 'VotersQuorum/NoQuorum'] }
  site.stop('h1', 'h2')
  expect(await site.minutes(1)).toEqual(['+VolumeUnavailable/VolumesUnreachable'])
})

it.each([
  ['h1', 2, 2],
  ['h1', 6, 6],
  ['h4', 6, 3],
])('reports %s, which is down for %i minutes and up for %i, without a flood', async (node, down, up) => {
  const heard: string[] = []
  for (let round = 0; round < 6; round++) {
    site.stop(node)
    heard.push(...(await site.minutes(down)))
    await site.start(node)
    heard.push(...(await site.minutes(up)))
  }
  expect(heard.length).toBeLessThanOrEqual(5)
  expect(heard.at(-1)).toBe(`+NodeUnreachable/${node}`)
})

it('gives no all-clear for what it cannot see, or for what has become worse', async () => {
  site.problems = {
    h1: ['BackedUp/OffsiteFailed'],
    h2: ['BackedUp/OffsiteFailed'],
    h4: ['PodsStart/Failing'],
  }
  expect(await site.minutes(6)).toEqual(['+BackupFailed/OffsiteFailed +PodsFailing/h4'])
  site.problems = { h1: ['BackedUp/BackupOverdue'], h4: ['K3sReady/Failed'] }
  expect(await site.minutes(6)).toEqual(['+BackupFailed/BackupOverdue +K3sNotReady/h4'])
  site.stop('h4')
  expect(await site.minutes(6)).toEqual(['+NodeUnreachable/h4'])
})

it('sends everything once through the only node with an uplink', async () => {
  site.fault = (node) => node !== 'h4' && noUplink
  site.problems = { h1: ['RolledOut/Halted'] }
  site.beats = 0
  expect(await site.minutes(29)).toEqual(['+RolloutHalted/Halted'])
  expect([site.requests, site.beats]).toEqual([4, 6])
  expect(site.nodes.get('h1')!.alerter.condition()).toMatchObject({ status: 'true' })
})

it('tells what happened during a long time without an uplink, and with a power cut', async () => {
  site.fault = () => noUplink
  site.stop('h3', 'h4')
  const hours = isExhaustive ? 24 : 1
  await site.minutes(60 * hours)
  expect(site.requests).toBeLessThan(12 * hours + 10)
  expect(site.nodes.get('h2')!.alerter.condition()?.message).toContain('webhook has failed: no route')
  site.stop('h1', 'h2')
  await site.start('h1', 'h2', 'h3')
  await site.minutes(30)
  site.fault = () => false
  expect(await site.minutes(5.2)).toEqual(['+NodeUnreachable/h4 ±NodeUnreachable/h3'])
})

it('has all nodes wait for as long as a busy receiver asks', async () => {
  site.fault = () => new Refusal('busy', { statusCode: 429, headers: { 'retry-after': '600' } })
  site.stop('h4')
  await site.minutes(15)
  expect(site.requests).toBe(1)
  site.fault = () => false
  expect(await site.minutes(0.5)).toEqual(['+NodeUnreachable/h4'])
})

it('stops the heartbeat once an alert has been refused for an hour', async () => {
  site.fault = (_, target) => target === 'webhook' && new Error('410')
  site.stop('h4')
  await site.minutes(70)
  site.beats = 0
  await site.minutes(15)
  expect(site.beats).toBe(0)
  site.fault = () => false
  await site.minutes(5.5)
  expect(site.beats).toBeGreaterThan(0)
})

it.each(['h1', 'h3'])('does not pass on what %s believed while its cable was out', async (node) => {
  site.cutOff = node
  site.fault = (from) => from === site.cutOff && noUplink
  expect(await site.minutes(20)).toEqual([`+NodeUnreachable/${node}`])
  site.cutOff = ''
  expect(await site.minutes(20)).toEqual([`-NodeUnreachable/${node}`])
})

it('does not pass it on either if the others never reported that node', async () => {
  site.rollout = { reason: 'Restarting', nodes: [{ nodeId: 'h4', progress: 'restarting' }] }
  site.cutOff = 'h4'
  site.fault = (from) => from === site.cutOff && noUplink
  await site.minutes(7)
  site.cutOff = ''
  expect(await site.minutes(6)).toEqual([])
})

it('reports a node that never returns to a paused rollout', async () => {
  site.rollout = { reason: 'Paused', nodes: [{ nodeId: 'h4', progress: 'restarting' }] }
  site.stop('h4')
  expect(await site.minutes(36)).toEqual(['+NodeUnreachable/h4'])
})

it('reports a node that gives no report, although the first server keeps restarting', async () => {
  site.mute = 'h4'
  const heard: string[] = []
  for (let round = 0; round < 3; round++) {
    site.stop('h1')
    await site.start('h1')
    heard.push(...(await site.minutes(3)))
  }
  expect(heard).toEqual(['+NodeUnreachable/h4'])
})

it('gives no all-clear because the only node that knew of a problem has died', async () => {
  site.problems = { h4: ['VolumesProtected/VolumesUnprotected'] }
  await site.minutes(6)
  site.stop('h4')
  expect(await site.minutes(6)).toEqual(['+NodeUnreachable/h4'])
})

it('takes a node without k3s as healthy', async () => {
  const off = ['K3sInstalled/SwitchedOff', 'K3sReady/NotStarted']
  site.problems = { h4: [...off, 'ClockAgreed/CannotSet'] }
  expect(await site.minutes(6)).toEqual(['+ClockWrong/h4'])
  site.problems = { h4: off }
  expect(await site.minutes(2)).toEqual(['-ClockWrong/h4'])
})

it('splits a message that the receiver finds too large', async () => {
  site.fault = (_, __, alerts) => alerts > 1 && new Refusal('too large', { statusCode: 413, headers: {} })
  site.stop('h3', 'h4')
  expect(await site.minutes(6)).toEqual(['+NodeUnreachable/h3', '+NodeUnreachable/h4'])
})

it('hears nothing from a node that is locked out', async () => {
  site.cutOff = site.lockedOut = 'h1'
  site.stop('h2', 'h3', 'h4')
  site.beats = 0
  expect([await site.minutes(12), site.beats]).toEqual([[], 0])
})

it('keeps a bounded number of alerts, and repeats none of them', async () => {
  const large = new AlertingSite(200)
  await large.start('h1', 'h2')
  expect((await large.minutes(8)).map((message) => message.split(' ').length)).toEqual([alertsMax])
})
