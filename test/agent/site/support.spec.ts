// Proves that a support bundle has no secret where the logs come from the journal, and that it and the events arrive over SSH.
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { hiddenIn, Scrubber } from '../../../src/agent/site/scrub.ts'
import { supportFiles } from '../../../src/agent/site/support.ts'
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
    new Scrubber(() => hiddenIn(config)),
  )
  const shown = 'got (hidden) from --etcd-s3-secret-key … today'
  expect([log, k3sLog]).toEqual([
    `T WARN  Failed: ${shown}\n${head} systemd[1]: Stopped.\n`,
    `${head} k3s[8]: level=info msg="${shown}"\n`,
  ])
})

it('shows the events and saves the bundle on this computer, each through one SSH connection', async () => {
  const files = { status: '{}', peers: '{}', config: '{}', log: 'a line of the log', k3sLog: '' }
  const answers: Readonly<Record<string, object>> = {
    '/v1/events': { items: [eventFixture(1, 'NodeReady', 'edge-1 is ready.')], gaps: [], omitted: 0 },
    '/v1/site': siteFixture(6),
    '/v1/plans': { items: [] },
    '/v1/plan': {},
    '/v1/support': { knowledge: 'current', files },
  }
  site.agent.onRequest = ({ url = '' }, response) => {
    response.end(JSON.stringify(answers[url.split('?')[0]!]))
    return true
  }
  vi.stubEnv('PATH', site.ssh())
  const remote = ['--host', 'admin@edge-1', '--socket', site.agent.socket]
  expect((await site.agent.run('events', '--since', '1h', ...remote)).stdout).toContain('edge-1 is ready.')
  const path = join(site.agent.directory, 'site.tar.gz')
  expect((await site.agent.run('support', path, ...remote)).stdout).toContain('with 6 of 6 nodes')
  expect(gunzipSync(readFileSync(path)).toString().split(files.log)).toHaveLength(7)
  expect(site.sshCalls).toBe(2)
})
