// Proves that a support bundle has no secret where the logs come from the journal, and that it and the events arrive over SSH.
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { formsOf, hiddenIn } from '../../../src/agent/features/site/hidden-texts.ts'
import { Scrubber } from '../../../src/agent/features/site/scrub.ts'
import { supportFiles } from '../../../src/agent/features/site/support.ts'
import { readLogs } from '../../../src/components/logs.ts'
import { FakeSite } from '../../cli/fake-site.ts'
import { eventFixture, siteFixture } from '../../dashboard/fixture.ts'

let site: FakeSite
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
})
afterEach(() => {
  vi.unstubAllEnvs()
  return site.agent.close()
})

it('hides secrets that the journal has in quoted form, and shows the lines of the agent as text', async () => {
  const { directory } = site.agent
  const config = { env: { SETTING: String.raw`first"planted\half` } }
  const quoted = JSON.stringify(`got ${config.env.SETTING} from --etcd-s3-secret-key "planted-flag" today`)
  const head = '2026-01-02T03:04:05+00:00 h1'
  writeFileSync(
    join(directory, 'muster'),
    `${head} muster[7]: {"level":40,"time":"T","reason":"Failed","message":${quoted}}\n${head} systemd[1]: Stopped.\n`,
  )
  writeFileSync(join(directory, 'k3s'), `${head} k3s[8]: level=info msg=${quoted}\n`)
  writeFileSync(
    join(directory, 'journalctl'),
    `#!/bin/sh\nunit=\${1#--unit=}\ncat "${directory}/\${unit%.service}"\n`,
    { mode: 0o755 },
  )
  vi.stubEnv('PATH', `${directory}${delimiter}${process.env['PATH']}`)
  const { log, k3sLog } = supportFiles(
    { ...(await readLogs('/', 'systemd')), status: {}, peers: {}, config },
    new Scrubber(() => hiddenIn(config).flatMap(formsOf)),
  )
  const shown = 'got (hidden) from --etcd-s3-secret-key … today'
  expect([log, k3sLog]).toEqual([
    `T WARN  Failed: ${shown}\n${head} systemd[1]: Stopped.\n`,
    `${head} k3s[8]: level=info msg="${shown}"\n`,
  ])
})

it('hides the rest of a key whose beginning was cut off', () => {
  const body = ['A1'.repeat(32), 'B2'.repeat(32), 'C3C3C3==']
  const lines = ['started', ...body, '-----END EC PRIVATE KEY-----', 'stopped']
  const k3sLog = lines.map((line) => `T h1 k3s[8]: ${line}\n`).join('')
  const files = supportFiles({ log: '', k3sLog, status: {}, peers: {}, config: {} }, new Scrubber(() => []))
  expect(files.k3sLog).toMatch(/started[^]*stopped/)
  expect(body.filter((line) => files.k3sLog.includes(line))).toEqual([])
})

const files = { status: '{}', peers: '{}', config: '{}', log: 'a line of the log', k3sLog: '' }

/** Serves a site of six nodes. The request for the files of `failing` ends without a response. */
function serveSite(failing = 'none'): void {
  const answers: Readonly<Record<string, object>> = {
    '/v1/events': { items: [eventFixture(1, 'NodeReady', 'edge-1 is ready.')], gaps: [], omitted: 0 },
    '/v1/site': siteFixture(6),
    '/v1/plans': { items: [] },
    '/v1/plan': {},
    '/v1/support': { knowledge: 'current', files },
  }
  site.agent.onRequest = ({ url = '' }, response) => {
    if (url.endsWith(failing)) response.destroy()
    else response.end(JSON.stringify(answers[url.split('?')[0]!]))
    return true
  }
}

it('replaces a file that others can read with one that they cannot', async () => {
  serveSite()
  const path = join(site.agent.directory, 'site.tar.gz')
  writeFileSync(path, '')
  chmodSync(path, 0o644)
  await site.agent.run('support', path, '--force', '--socket', site.agent.socket)
  expect([statSync(path).mode & 0o777, statSync(path).size > 0]).toEqual([0o600, true])
})

it('notes a node whose request has failed, and saves the others', async () => {
  serveSite(siteFixture(6).nodes[2]!.nodeId)
  const path = join(site.agent.directory, 'site.tar.gz')
  const { stdout, stderr } = await site.agent.run('support', path, '--socket', site.agent.socket)
  expect(stdout + stderr).toMatch(/with 5 of 6 nodes[^]*of edge-3 are missing: the request failed/)
  expect(gunzipSync(readFileSync(path)).toString()).toContain('Missing: edge-3: the request failed')
})

it('shows the events and saves the bundle on this computer, each through one SSH connection', async () => {
  serveSite()
  vi.stubEnv('PATH', site.ssh())
  const remote = ['--host', 'admin@edge-1', '--socket', site.agent.socket]
  expect((await site.agent.run('events', '--since', '1h', ...remote)).stdout).toContain('edge-1 is ready.')
  const path = join(site.agent.directory, 'site.tar.gz')
  expect((await site.agent.run('support', path, ...remote)).stdout).toContain('with 6 of 6 nodes')
  expect(gunzipSync(readFileSync(path)).toString().split(files.log)).toHaveLength(7)
  expect(site.sshCalls).toBe(2)
})

it('a text that was shown before loses a secret that has become known', () => {
  let secrets: readonly string[] = []
  const scrubber = new Scrubber(() => secrets)
  expect(scrubber.text('refused: swordfish')).toBe('refused: swordfish')
  secrets = ['swordfish']
  expect(scrubber.text('refused: swordfish')).toBe('refused: (hidden)')
})
