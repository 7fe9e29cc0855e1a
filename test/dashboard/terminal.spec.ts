// Proves `muster dashboard` in an emulated terminal: what it shows and rewrites, and that it leaves the terminal as it was.
import xterm from '@xterm/headless'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { FakeSite } from '../cli/fake-site.ts'
import { eventFixture, factsFixture, siteFixture } from './fixture.ts'
import { patiently, Running, SiteRoutes } from './running.ts'

let site: FakeSite
let routes: SiteRoutes
let terminal: xterm.Terminal
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  routes = new SiteRoutes(site.agent, factsFixture(siteFixture(5)))
  terminal = new xterm.Terminal({ cols: 80, rows: 25, allowProposedApi: true })
})
afterEach(() => {
  vi.unstubAllEnvs()
  return site.agent.close()
})

function start(words: readonly string[] = [], environment: Readonly<Record<string, string>> = {}): Running {
  const running = new Running(['dashboard', '--socket', site.agent.socket, ...words], environment)
  running.stdout.on('data', (text: string) => terminal.write(text))
  return running
}

function screen(): string {
  const { active } = terminal.buffer
  return Array.from({ length: terminal.rows }, (_, row) => active.getLine(row)?.translateToString(true)).join(
    '\n',
  )
}

const untilShown = (text: string | RegExp): Promise<void> => expect.poll(screen, patiently).toMatch(text)

describe('the dashboard in a terminal', () => {
  it('rewrites only what has changed, follows a resize, and restores the terminal', async () => {
    terminal.write('before\r\n')
    await using running = start([], { NO_COLOR: '1' })
    await untilShown(/All 5 nodes are ready[^]*edge-2 is back/)
    expect(running.stdin.isRaw).toBe(true)
    running.output = ''
    routes.show(siteFixture(5))
    routes.show(siteFixture(5, [4]))
    await untilShown(/x +edge-5 +Unreachable/)
    expect(running.output).not.toMatch(/Nodes online|\[\d*[Jm]/)
    terminal.resize(140, 30)
    Object.assign(running.stdout, { columns: 140, rows: 30 }).emit('resize')
    await untilShown(/ACTIVITY[^]*q quit$/)
    running.stdin.write('4')
    await untilShown('Plan 7')
    running.stdin.write('q')
    expect(await running.ended).toBe(0)
    await untilShown(/^before\s*$/)
    expect([running.stdin.isRaw, terminal.modes.wraparoundMode]).toEqual([false, true])
  })

  it('shows the texts of nodes as text', async () => {
    const hostile = 'a\u001B]0;title\u0007\u001B[2J\u009B31m\r\n\u202Eb'
    const nodes = siteFixture(3).nodes.map((node) => ({ ...node, name: hostile, summary: hostile }))
    routes.facts = {
      ...factsFixture({ ...siteFixture(3), nodes }),
      events: [eventFixture(1, 'Code', hostile)],
    }
    await using running = start()
    await untilShown(/RECENT EVENTS\n.*a\?\]0;title\?+\[2J\?31m\?+b/)
    // oxlint-disable-next-line no-control-regex -- the sequences that the dashboard itself uses.
    expect(running.output.replaceAll(/\u001B\[[\d;?]*[HKhlm]/g, '')).toMatch(/^[ -~]*$/)
  })

  it('shows nothing as ready while the agent is gone, and recovers', async () => {
    await using running = start()
    await untilShown('All 5 nodes are ready')
    routes.goDown()
    await untilShown(/Unreachable[^]*Retrying/)
    expect(screen()).not.toContain('Ready')
    routes.isDown = false
    await untilShown('All 5 nodes are ready')
    expect(running.messages).toBe('')
  })

  it('shows a fleet over SSH, the worst site first, and opens a site', async () => {
    vi.stubEnv(
      'PATH',
      site.ssh(
        'case "$*" in *z-down*) echo "ssh: No route to host" >&2; exit 255;; esac; exec sh -c "$last"',
      ),
    )
    await using running = start(['--host', 'a-up', '--host', 'z-down'])
    await untilShown(/z-down +Unreachable: .*\n.* a-up +5\/5 +All 5 nodes are ready/)
    running.stdin.write('j\r')
    await untilShown(/a-up, from edge-1[^]*edge-5/)
  })

  it('prints once into a pipe, and fails if there is no agent', async () => {
    const { code, stdout } = await site.agent.run('dashboard')
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/^\+ All 5 nodes are ready[ -~\n]*edge-5[ -~\n]*$/),
    ])
    routes.goDown()
    expect((await site.agent.run('dashboard')).stderr).toContain('ERR_AGENT_UNREACHABLE')
  })
})
