// Tries every credential in the manual's table after each revocation: it works afterwards exactly if the table says so.
// A revocation must end every credential of its party. Needs root.
import { appendFileSync, cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, it } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { bundle, statuses } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { settled } from './support/disasters.ts'
import { configure } from './support/gater.ts'
import { Laptop } from './support/laptop.ts'
import { oneLab } from './support/scenarios.ts'
import { hostsOf } from './support/kubernetes.ts'
import { hostOf } from '../../src/lab/state.ts'

const page = readFileSync(new URL('../../docs/reference/keys.md', import.meta.url), 'utf8')
const rows = [
  ...page
    .split('## What ends each credential')[1]!
    .split('\n## ')[0]!
    .matchAll(/^\| (.+) \| (.+) \| (.+) \|$/gm),
]
  .slice(1)
  .map(([, name = '', holders = '', endedBy = '']) => ({ name, holders, endedBy }))

const revocations = [
  { command: 'token rotate', party: /install media/i, rest: '', left: ['h1', 'h2', 'h3'] },
  { command: 'operator remove', party: /operator/i, rest: '~/colleague.key', left: ['h1', 'h2', 'h3'] },
  { command: 'node ban', party: /node|server/i, rest: 'h3', left: ['h1', 'h2'] },
]

const laptop = new Laptop()
afterAll(() => laptop.remove())
const at = (path: string): string => join(laptop.home, path)
const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  )
const isUnchanged = (file: string) => async () =>
  readFileSync(at(`thief/${file}`)).equals(readFileSync(at(`shop/${file}`)))
const thief = fileURLToPath(new URL('fixtures/stolen-disk.ts', import.meta.url))
let seconds = 10

/** Whether the stolen copy still works. What a replaced key of the folder opens is tried in second-year.lab.ts. */
const attempts: Readonly<Record<string, (lab: Lab) => Promise<boolean>>> = {
  'Node key': async (lab) => (await statuses(lab)).get('h1')!.members.alive === 3,
  'Token and voucher': (lab) => succeeds(laptop.run(lab, 'cd thief; muster get nodes')),
  "k3s' CAs, passwords and keys": async (lab) => {
    const [server = ''] = hostsOf(await statuses(lab), 'control-plane').toSorted()
    const { stdout } = await lab.exec(server, [
      process.execPath,
      thief,
      at('disk'),
      hostOf(lab.state, server).root,
    ])
    return (JSON.parse(stdout) as readonly string[]).length > 0
  },
  'Admin kubeconfig': (lab) => succeeds(laptop.kubectlNodes(lab)),
  'Operator key': async (lab) => {
    const request = [
      'spec',
      'set',
      `timers.promote_after=${++seconds}s`,
      '--operator-key',
      at('colleague.key'),
    ]
    return (await lab.exec('h1', ['muster', ...request])).code === 0
  },
  "Applications' key": isUnchanged('secrets/apps.key'),
  'Image key': isUnchanged('secrets/image.key'),
  'Release key': isUnchanged('secrets/release.key'),
}

it('can try every credential of the table, and each ends with every party that holds it', () => {
  expect(rows.map(({ name }) => name)).toEqual(Object.keys(attempts))
  for (const { command, party } of revocations)
    expect(rows.filter(({ holders, endedBy }) => party.test(holders) && !endedBy.includes(command))).toEqual(
      [],
    )
})

const scenario = oneLab({
  name: 'revocations',
  places: [{ kind: 'nat', hosts: 3, extras: ['laptop'] }],
  startAgents: false,
})

scenario('a site of three starts', async (lab) => {
  laptop.installBundle(bundle)
  await laptop.run(
    lab,
    `muster init shop --machines 3 ${laptop.answers}; cd shop; sed -i /^hostname/d site.yaml; muster key replace release`,
  )
  appendFileSync(at('shop/site.yaml'), '  bootstrap: { delay: 1s }\n')
  for (const { name } of lab.hosts.slice(0, 3))
    configure(lab, name, readFileSync(at('shop/site.yaml'), 'utf8'))
  await Promise.all(['h1', 'h2', 'h3'].map((host) => lab.start(host)))
  await laptop.run(lab, 'cd shop; muster kubeconfig --wait')
})

for (const { command, rest, left } of revocations)
  scenario(`muster ${command}`, async (lab) => {
    const working = async (): Promise<readonly string[]> => {
      const found = []
      for (const [name, attempt] of Object.entries(attempts)) if (await attempt(lab)) found.push(name)
      return found
    }
    await settled(lab, ['h1', 'h2', 'h3'], 3)
    await laptop.run(
      lab,
      `rm -rf thief colleague.key; cd shop; muster key new ~/colleague.key; muster operator add ~/colleague.key
      muster kubeconfig --merge; cp -a . ../thief`,
    )
    for (const part of ['tls', 'cred'])
      cpSync(join(lab.hosts[2]!.root, 'var/lib/rancher/k3s/server', part), at(`disk/${part}`), {
        recursive: true,
      })
    expect(await working()).toEqual(Object.keys(attempts))

    await laptop.run(lab, `cd shop; muster ${command} ${rest}`)
    // The exit code says that it is in force, so a credential of Kubernetes gets no time.
    const isEnded = rows.find(({ name }) => name === 'Admin kubeconfig')!.endedBy.includes(command)
    expect(await attempts['Admin kubeconfig']!(lab)).toBe(!isEnded)
    if (left.length === 3) await settled(lab, left, 3)
    await expect
      .poll(working, { timeout: 120_000 * timeFactor, interval: 2_000 })
      .toEqual(rows.flatMap(({ name, endedBy }) => (endedBy.includes(command) ? [] : name)))
  })
