// Proves with a real agent that the manual's commands change its configuration while k3s runs on; that the agent goes back
// by itself from one with which it cannot start; and that it goes on where it was when it is killed. Needs root.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import type { RolloutResource, StatusResource } from '../../../src/api/resources.ts'
import { contractDouble } from '../../../src/lab/programs.ts'
import { muster, type Ran } from '../../cli/fake-agent.ts'
import { isReady } from '../support/kubernetes.ts'
import { createNetLab, type NetLab, type NetProcess } from '../../support/netns.ts'
import { commandsOfPage } from '../../support/page-commands.ts'
import { timeFactor } from '../../support/time-factor.ts'

const main = join(import.meta.dirname, '../../../src/cli/main.ts')
const [print = [], preview = [], apply = []] = commandsOfPage(
  'docs/guides/without-a-folder.md',
  'Apply a file from outside the folder',
)
const patience = { timeout: 180_000 * timeFactor, interval: 500 }

export function agentWithoutImage(): void {
  const directory = mkdtempSync(join(tmpdir(), 'muster-changing-'))
  const at = (path: string): string => join(directory, path)
  const own = (): string => readFileSync(at('etc/muster/site.yaml'), 'utf8')
  let net: NetLab
  let agent: NetProcess

  const start = (): void => {
    agent = net.host(0).node(main, 'agent', '--root', directory, '--services', 'process', '--k3s', at('k3s'))
  }
  const ask = <T>(path: string): Promise<T> => callAgent<T>(at('run/muster/agent.sock'), 'GET', path)
  const pidsOf = (pattern: string): readonly string[] =>
    execFileSync('ip', ['netns', 'pids', net.host(0).name], { encoding: 'utf8' })
      .split('\n')
      .filter((pid) => pid !== '' && readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(pattern))

  /** Runs a command of the page as somebody does who follows it. */
  const follow = (words: readonly string[]): Promise<Ran> =>
    muster(
      words.map((word) => (word === 'site.yaml' || word === 'muster-operator.key' ? at(word) : word)),
      { MUSTER_SOCKET: at('run/muster/agent.sock') },
    )

  /** Adds settings to the file that the site has, as the operator does. Returns his text. */
  async function change(settings: string): Promise<string> {
    const { stdout } = await follow(print)
    expect(stdout).toBe(own())
    const text = stdout.replace('muster:\n', `muster:\n  ${settings}\n`)
    writeFileSync(at('site.yaml'), text, { mode: 0o600 })
    return text
  }

  beforeAll(async () => {
    const { token, operatorKey } = newNetwork({ name: 'test' })
    mkdirSync(at('etc/muster'), { recursive: true })
    const text = `#cloud-config\nmuster:\n  token: ${token}\n  admission: open\n  bootstrap: {single: true, delay: 10s}\n`
    writeFileSync(at('etc/muster/site.yaml'), text, { mode: 0o600 })
    writeFileSync(at('muster-operator.key'), operatorKey.privateKeyText, { mode: 0o600 })
    writeFileSync(at('k3s'), `#!/bin/sh\nexec ${contractDouble()!.join(' ')} "$@"\n`, { mode: 0o755 })
    net = await createNetLab('muster-no-image', [{ ipv4: '10.9.0.1/24', defaultRoute: true }])
    start()
    await vi.waitFor(async () => {
      if (!isReady(await ask<StatusResource>('/v1/status'))) throw new Error('there is no cluster')
    }, patience)
  })
  afterAll(async () => {
    await agent.kill()
    // k3s outlives the agent, and etcd ends with it.
    for (const pid of pidsOf('k3s')) process.kill(Number(pid), 'SIGKILL')
    await net.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('gets another configuration by one order, and k3s runs on', async () => {
    const before = pidsOf('k3s')
    expect(before).not.toEqual([])
    const wanted = await change('log_level: debug')
    expect((await follow(preview)).stdout).toMatch(/muster\.log_level +- +debug[^]*Restart the agent/)
    const { code, stdout, stderr } = await follow(apply)
    expect(code, `${stdout}${stderr}`).toBe(0)
    expect(own()).toBe(wanted)
    expect(pidsOf('k3s')).toEqual(before)
  })

  it('goes back from one with which the agent does not start', async () => {
    const before = own()
    await change('socket: /etc/muster/site.yaml/agent.sock')
    const { code, stdout } = await follow([...apply, '-o', 'json'])
    expect(code, stdout).toBe(1)
    const { state, items } = JSON.parse(stdout) as RolloutResource
    expect(state).toBe('halted')
    expect(items).toMatchObject([
      { progress: 'refused', detail: expect.stringContaining('site.yaml') as string },
    ])
    expect(own()).toBe(before)
  })

  it('gets the corrected one, although the agent is killed while it tries it', async () => {
    const wanted = await change('discovery: {dht: false}')
    expect(await follow([...apply, '--no-wait'])).toMatchObject({ code: 0 })
    const records = (): string => readFileSync(at('etc/muster/site-config.json'), 'utf8')
    await expect.poll(records, patience).toContain('"isUp":true')
    await agent.kill()
    expect(own()).not.toBe(wanted)
    start()
    await vi.waitFor(() => ask('/v1/status'), patience)
    const { code, stdout, stderr } = await follow(apply)
    expect(code, `${stdout}${stderr}`).toBe(0)
    expect(own()).toBe(wanted)
  })
}
