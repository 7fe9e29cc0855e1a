// Proves with a real sshd and sudo that an order given from a laptop leaves no key behind: the cluster carries it out,
// and neither files and logs of the machine nor any process there have ever held the key.
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parseOperatorKey } from '../../src/adapters/crypto/operator-key.ts'
import { newNetwork } from '../../src/client/operator.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { apiAnswers } from './support/api-address.ts'
import { letIn } from './support/far-machine.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

// Only root can let other users log in.
const isAble =
  process.getuid?.() === 0 && ['/usr/sbin/sshd', '/usr/bin/sudo'].every((path) => existsSync(path))
const note = isAble ? skipNote : ' (SKIPPED: needs root, openssh-server and sudo)'

let directory: string
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-laptop-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/** Writes down the command lines and variables of all processes of a host, ten times a second. */
const watchProcesses = `touch /run/began /run/watching
setsid sh -c 'while [ -e /run/watching ]; do cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ; sleep 0.1; done' \\
  </dev/null >/run/processes 2>/dev/null &`

/** Files of a host that were written since then and hold one of these texts. */
async function filesWith(lab: Lab, host: string, texts: readonly string[]): Promise<readonly string[]> {
  const places = ['/run', '/tmp', '/var', '/etc', '/home', '/root']
  const files = [...places, '-xdev', '-newer', '/run/began', '-type', 'f', '-size', '-64M']
  const grep = ['grep', '-laF', ...texts.flatMap((text) => ['-e', text])]
  const { stdout } = await lab.exec(host, ['find', ...files, '-exec', ...grep, '{}', '+'])
  return stdout.split('\n').filter(Boolean)
}

it.skipIf(isSkipped || !isAble)(`an order from a laptop leaves no key behind${note}`, async () => {
  const network = newNetwork({ name: 'far' })
  const config = `#cloud-config\nmuster:\n  token: ${network.token}\n  admission: open\n  bootstrap: {expect: 1, delay: 10s}\n  control_plane: 1\n`
  await withLab({ name: 'far', nodes: 2, config, startAgents: false }, async (lab) => {
    const laptop = await letIn(lab, 'h1', 'h2', directory)
    const key = join(directory, 'operator.key')
    writeFileSync(key, network.operatorKey.privateKeyText)
    await lab.exec('h1', ['sh', '-c', watchProcesses])
    await lab.start('h1')
    const waited = await laptop.muster('--host', 'far', 'wait', 'ready', '--timeout', `${240 * timeFactor}`)
    expect(waited.code, waited.stderr).toBe(0)

    const order = ['spec', 'set', 'timers.dead_after=7m', '--operator-key', key]
    expect(await laptop.muster('--host', 'far', ...order)).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^applied in plan generation \d+$/m),
    })
    await until(lab, 'h1 has a plan', 10, (said) => said.get('h1')?.plan?.phase === 'active')
    expect((await lab.exec('h1', ['muster', 'spec', 'show'])).stdout).toContain('deadAfterMs: 420000')

    // A command that runs there as a whole, and one that is interrupted.
    const status = await laptop.muster('machine', 'status', '-o', 'json', '--host', 'far')
    expect(JSON.parse(status.stdout)).toMatchObject({ hostname: 'h1' })
    const watch = [
      process.execPath,
      join(process.cwd(), '.cache/lab/muster.js'),
      '--host',
      'far',
      'status',
      '-w',
    ]
    const watched = await laptop.run('timeout', '--signal=INT', '15', ...watch)
    expect(watched.stdout).toContain('Phase:')
    const left = async (): Promise<string> =>
      (await lab.exec('h1', ['sh', '-c', 'ps -eo user,args | grep -E "^admin|[m]uster relay"'])).stdout
    await expect.poll(left, { timeout: 10_000 * timeFactor, interval: 500 }).toBe('')

    const { stdout: kubeconfig, stderr: advice } = await laptop.muster('--host', 'far', 'kubeconfig')
    const tunnel = /keep it running: (ssh .*)$/m.exec(advice)?.[1] ?? ''
    // It ends with the lab.
    void laptop.run('timeout', '300', ...tunnel.split(' '))
    await expect.poll(() => apiAnswers(lab, 'h2', kubeconfig), { timeout: 15_000 * timeFactor }).toBe(true)

    await lab.exec('h1', ['rm', '/run/watching'])
    const { seed, privateKeyText } = parseOperatorKey(network.operatorKey.privateKeyText)
    const bytes = Buffer.from(seed)
    const secrets = [
      privateKeyText.slice('muster-operator1-'.length),
      bytes.toString('hex'),
      bytes.toString('base64'),
    ]
    expect(await filesWith(lab, 'h1', secrets)).toEqual([])
    // The search sees the order's own process, and would have found the key.
    expect(await filesWith(lab, 'h1', ['muster relay'])).toContain('/run/processes')
    await lab.exec('h1', ['tee', '/run/home/operator.key'], privateKeyText)
    expect(await filesWith(lab, 'h1', secrets)).toEqual(['/run/home/operator.key'])
  })
})
