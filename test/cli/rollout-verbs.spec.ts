// Proves what an operator sees of a roll-out, what each command about it signs, and how a command ends that waits for it.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { Session } from '../../src/client/session.ts'
import { FlagValues } from '../../src/cli/command.ts'
import { endOf, followRollout } from '../../src/client/rollout/follow.ts'
import { strategyOf, strategyText } from '../../src/cli/rollout/strategy.ts'
import { rolloutText } from '../../src/cli/rollout/text.ts'
import { rolloutOf } from '../../src/core/model/rollout.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { errorBody, muster } from './fake-agent.ts'
import { FakeSite, machine, release } from './fake-site.ts'

const image3 = { version: '0.3.0', imageId: release.id.slice(0, 16), configId: '', roomBytes: 2 ** 31 }

let site: FakeSite
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  const message = 'h3 is next to restart for image 0.3.0. It waits until h2 has restarted.'
  const items = [
    machine('h2', { progress: 'restarting' }),
    machine('h3', { progress: 'ready' }),
    machine('h4', { progress: 'getting', detail: '40 %' }),
    machine('h5', { progress: 'unable', detail: 'The boot partition has no room for another entry.' }),
    machine('h1', { system: image3 }),
  ]
  site.change({ image: release, state: 'going', reason: 'Restarting', message, items })
})
afterEach(() => site.agent.close())

const pace = { ...rolloutOf({}).pace, workers: 2, check: 'k3s kubectl get nodes' }

describe('the status', () => {
  it('says who is next, and what each machine has and waits for', async () => {
    site.change({ pace })
    expect(await site.agent.run('rollout', 'status')).toEqual({
      code: 0,
      stderr: '',
      stdout: `h3 is next to restart for image 0.3.0. It waits until h2 has restarted.

Strategy: one server at a time, then up to 2 workers at a time.
Check before each reboot: k3s kubectl get nodes

NODE   ROLE            IMAGE   STATUS
h2     control-plane   0.2.0   Rebooting
h3     control-plane   0.2.0   Waiting to reboot
h4     worker          0.2.0   Downloading (40 %)
h5     worker          0.2.0   Failed (The boot partition has no room for another entry.)
h1*    control-plane   0.3.0   Up to date
`,
    })
    const lines = rolloutText(site.rollout, { width: 80 }).split('\n')
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(80)
    expect(lines).toHaveLength(13)
  })

  it('of a machine says what that one waits for', async () => {
    const rollout = { brings: 'image 0.3.0', progress: 'getting', detail: '40 %' } as const
    site.agent.answer({ '/v1/status': statusFixture({ rollout }) })
    const line = 'Rollout:  image 0.3.0: Downloading (40 %)\n'
    expect((await site.agent.run('status')).stdout).toContain(line)
    site.agent.answer({ '/v1/status': statusFixture({ rollout: { ...rollout, progress: 'done' } }) })
    expect((await site.agent.run('status')).stdout).not.toContain('Rollout')
  })

  it('is the same for programs', async () => {
    const { stdout } = await site.agent.run('rollout', 'status', '-o', 'json')
    expect(JSON.parse(stdout)).toEqual(site.rollout)
  })

  it('says that an agent is too old to know any', async () => {
    const body = { code: 'ERR_USAGE', message: 'the agent has no /v1/rollout', hint: '', exitCode: 2 }
    site.agent.answer({ '/v1/rollout': { status: 400, body } })
    expect(await site.agent.run('rollout', 'status')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_SITE_LEVEL'),
    })
  })
})

describe('an order', () => {
  it('to pause and to resume changes nothing else', async () => {
    site.change({ pace, without: [machine('h5').nodeId] })
    expect(await site.sign('rollout', 'pause')).toMatchObject({ code: 0, stderr: '' })
    const words = ['rollout', 'resume', '--without', 'h4', '--max-unavailable', '50%', '--check', '']
    expect(await site.sign(...words)).toMatchObject({ code: 0 })
    expect(site.orders).toMatchObject([
      { serial: 4, generation: 7, image: release, isPaused: true, pace },
      { serial: 5, isPaused: false, pace: { workers: 50, isShare: true, window: null, check: '' } },
    ])
    expect(site.orders[1]!.without.toSorted()).toEqual([machine('h4').nodeId, machine('h5').nodeId])
  })

  it('keeps the weekdays and the time zone of a window', async () => {
    const words = ['rollout', 'resume', '--window', 'Sat 22:00-04:00 America/New_York']
    expect(await site.sign(...words)).toMatchObject({ code: 0 })
    expect(strategyText(site.orders[0]!.pace)).toContain(words[3])
  })

  it('that the voters cannot apply is no success', async () => {
    const conditions = [
      { type: 'VotersQuorum', status: 'false', message: 'h2 and h3 are offline.', hint: '' },
    ]
    site.agent.onRequest = ({ url }, response) =>
      url === '/v1/status' && Boolean(response.end(JSON.stringify({ conditions })))
    site.onOrder = () => ({})
    // The wait for a plan ends immediately.
    const poll = vi.spyOn(Session.prototype, 'poll').mockImplementation((read) => read())
    const ran = await site.sign('rollout', 'pause').finally(() => poll.mockRestore())
    expect(ran).toMatchObject({ code: 3, stderr: expect.stringContaining('h2 and h3 are offline') })
  })

  it('to pause is shown even if every online node is up to date', async () => {
    site.change({ state: 'done', isPaused: true })
    expect((await site.agent.run('rollout', 'status')).stdout).toContain('paused until')
  })

  it('to abort leaves each machine with what it runs, and names who is where', async () => {
    const { code, stdout } = await site.sign('rollout', 'abort')
    expect(site.orders).toMatchObject([{ image: null, config: null, isPaused: false, without: [] }])
    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: expect.stringMatching(
        /^Nothing is rolled out\.\n\nNODE +ROLE +IMAGE\nh2 +control-plane +0\.2\.0\n/,
      ),
    })
  })

  it('needs something that is rolled out, a name of the cluster, and the key', async () => {
    const other = join(site.agent.directory, 'other.key')
    writeFileSync(other, newNetwork({ name: 'other' }).operatorKey.privateKeyText)
    expect(await site.agent.run('rollout', 'abort', '--operator-key', other)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('is not an operator key of this cluster'),
    })
    expect(await site.agent.run('rollout', 'pause')).toMatchObject({ code: 2 })
    expect(await site.sign('rollout', 'resume', '--without', 'h55')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("the cluster has no node 'h55'; did you mean 'h5'?"),
    })
    site.change({ operators: [] })
    expect(await site.sign('rollout', 'pause')).toMatchObject({
      stderr: expect.stringContaining('ERR_NO_OPERATOR'),
    })
    site.change({ operators: [], image: null })
    expect(site.orders).toEqual([])
  })

  it('that another one overtook says what is rolled out instead', async () => {
    const other = { ...release, id: 'c1'.repeat(32), version: '0.4.0' }
    site.onOrder = ({ serial }) => {
      // Both have one serial: until the voters have chosen, nobody knows which one counts.
      setTimeout(() => site.change({ applied: serial }), 300)
      return { image: other, serial }
    }
    expect(await site.sign('rollout', 'pause')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('A newer rollout replaced this one: the target is now image 0.4.0.'),
    })
  })

  it.each([
    ['another image', { ...release, id: 'c1'.repeat(32), version: '0.4.0' }, 'ERR_ROLLOUT_REPLACED'],
    ['the same image', release, 'ERR_ORDER_REFUSED'],
  ])('that the node refuses for a rival with %s fails before any plan', async (_, image, code) => {
    site.onOrder = ({ serial }) => ({ image, serial, applied: serial - 1 })
    site.refusal = { status: 409, body: errorBody('ERR_ORDER_REFUSED', 'The request was refused.', 1) }
    expect(await site.sign('rollout', 'pause')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(code),
    })
  })
})

describe('who waits for the end', () => {
  const watch = (...words: readonly string[]) => site.agent.run('rollout', 'status', '--watch', ...words)
  const done = { state: 'done', reason: 'Done', message: 'All machines have image 0.3.0.' } as const
  const halted = 'The roll-out of image 0.3.0 is halted, since it failed on h2: no network.'

  it.each([
    [0, done],
    [1, { ...done, reason: 'SomeCannot' }],
    [1, { state: 'halted', reason: 'Halted', message: halted }],
    [1, { state: 'waiting', reason: 'ServerCannot', message: 'h4 is next.' }],
  ] as const)('gets exit code %i for %j, with each news once', async (code, end) => {
    const first = site.rollout.message
    let asked = 0
    site.agent.answer({ '/v1/rollout': () => (asked++ === 0 ? site.rollout : { ...site.rollout, ...end }) })
    const ran = await watch('-o', 'json')
    expect({ code: ran.code, stderr: ran.stderr }).toEqual({ code, stderr: `${first}\n${end.message}\n` })
    expect(JSON.parse(ran.stdout)).toMatchObject(end)
  })

  it('gets exit code 3 after a while', async () => {
    expect(await watch('--timeout', '1s')).toMatchObject({
      code: 3,
      stdout: '',
      stderr: expect.stringContaining('Timed out after 1 s: the rollout continues. h3 is next to restart'),
    })
  })

  it('waits for a machine that restarts while it is asked', async () => {
    let asked = 0
    const gone = { status: 502, body: 'gone' }
    const answers = [() => site.rollout, () => gone, () => ({ ...site.rollout, ...done })]
    site.agent.answer({ '/v1/rollout': () => answers[Math.min(asked++, 2)]!() })
    expect(await watch()).toMatchObject({ code: 0, stderr: expect.stringContaining('may be rebooting') })
  })

  it('is connected anew to a machine behind ssh that restarts', async () => {
    const { directory, socket } = site.agent
    // The first connection ends when the machine goes down, and there is none while it is away.
    const script = `case $(wc -l <${directory}/calls) in
  1) exec 3<&0; sh -c "$last" <&3 & until [ -e ${directory}/down ]; do sleep 0.1; done; kill $! ;;
  2) echo "ssh: connect to host far port 22: Connection refused" >&2; exit 255 ;;
  *) exec sh -c "$last" ;;
esac`
    vi.stubEnv('PATH', site.ssh(script))
    let asked = 0
    site.agent.answer({
      '/v1/rollout': () => {
        if (++asked === 2) writeFileSync(join(directory, 'down'), '')
        return site.sshCalls < 3 ? site.rollout : { ...site.rollout, ...done }
      },
    })
    const ran = await watch('--host', 'far', '--socket', socket).finally(() => vi.unstubAllEnvs())
    expect(ran).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/may be rebooting\n$/),
      stdout: expect.stringMatching(/^All machines have image 0\.3\.0\./),
    })
  })

  it('is told at once where nobody answers', async () => {
    const socket = '/nowhere.sock'
    expect(await watch('--socket', socket)).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(socket),
    })
  })

  it('has patience with a machine that is silent: it may be starting, or have another try', () => {
    const off = { ...site.rollout, ...done, items: [machine('h1'), machine('h2', { progress: 'off' })] }
    expect(endOf(off, undefined)).toEqual({ outcome: 'done', afterMs: 15_000 })
    const hangs = { ...site.rollout, state: 'waiting', reason: 'NotBack' } as const
    expect(endOf(hangs, undefined)).toEqual({ outcome: 'failed', afterMs: 1_800_000 })
    expect(endOf(off, { ...off, serial: off.serial + 1 })).toBeUndefined()
  })

  it.each([
    ['getting', 4, 'done'],
    ['getting', 8, 'off'],
    ['ready', 4, 'off'],
  ] as const)(
    'sees a node that was %s and is then silent for %i minutes as %s',
    async (was, minutes, end) => {
      let now = 0
      using _clock = vi.spyOn(performance, 'now').mockImplementation(() => now)
      const call = async (): Promise<object> => {
        const progress = now === 0 ? was : now < minutes * 60_000 ? 'off' : 'done'
        return { ...site.rollout, ...(now > 0 && done), items: [machine('h2', { progress })] }
      }
      const session = { call, emit: () => undefined, sleep: async () => void (now += 10_000) }
      const { rollout } = await followRollout(session as unknown as Session, {})
      expect(rollout.items).toMatchObject([{ progress: end }])
    },
  )

  it('says that it waits for a silent node, and not yet that the rollout has ended', async () => {
    const off = { ...site.rollout, ...done, items: [machine('h1'), machine('h2', { progress: 'off' })] }
    const answers = [off, { ...site.rollout, ...done }]
    site.agent.answer({ '/v1/rollout': () => answers.shift() })
    expect(await watch()).toMatchObject({
      code: 0,
      stderr: 'Waiting up to 15 seconds for h2 to answer.\n',
    })
  })

  it('can leave', async () => {
    const stop = new AbortController()
    const ran = muster(['rollout', 'status', '-w'], { MUSTER_SOCKET: site.agent.socket }, '', stop.signal)
    await vi.waitFor(() => expect(site.agent.requests).not.toEqual([]))
    stop.abort('SIGINT')
    expect(await ran).toMatchObject({ code: 1, stdout: '' })
  })
})

describe('the pace', () => {
  const read = (flag: string, value: string, offset = 0) => ({
    ...rolloutOf({}).pace,
    ...strategyOf(new FlagValues(new Map([[flag, [value]]])), offset),
  })

  it('has the hours in UTC, and shows both', () => {
    // Two hours ahead of UTC, in Helsinki; and behind it, in New York.
    expect(read('window', '22:00-04:00', -120).window).toEqual({ from: 1_200, until: 120 })
    expect(read('window', '22:00-24:00', 300).window).toEqual({ from: 180, until: 300 })
    expect(strategyText(read('window', '1:30-4:00', -120), -120)).toBe(
      'one worker at a time, from 23:30 to 02:00 UTC (01:30 to 04:00 local time)',
    )
    expect(read('window', 'always').window).toBeNull()
  })

  it.each([
    ['window', '22-4'],
    ['window', '22:00'],
    ['window', '22:00-22:00'],
    ['window', '25:00-04:00'],
    ['window', '24:30-04:00'],
    ['max-unavailable', '0'],
    ['max-unavailable', '101%'],
    ['max-unavailable', 'half'],
  ])('refuses --%s %s, and says what it takes', (flag, value) => {
    expect(() => read(flag, value)).toThrow(`--${flag} must be`)
  })
})
