// Proves that a machine goes back by itself from a configuration that breaks its network, or stops k3s: the health check of
// the boot compares it with what the machine could do before, ends with the exit code that restarts the machine, and the
// next boot has the former configuration.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { digestOf, siteConfigOfMachine } from '../../../src/os/site-config/site-config.ts'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { healthBaseline } from '../../../src/os/boot/health.ts'
import { encodeRecords, noRecords } from '../../../src/os/model/records.ts'
import { FakeAgent, muster } from '../../cli/fake-agent.ts'
import { DirectoryMachine } from './directory-machine.ts'

const { token } = newNetwork({ name: 'test' })
const textOf = (command: string): string => `muster: {token: ${token}}\nruncmd: [echo ${command}]\n`
const image = 'a'.repeat(64)

let machine: DirectoryMachine
let agent: FakeAgent
beforeEach(async () => {
  machine = new DirectoryMachine()
  agent = new FakeAgent()
  await agent.listen()
  for (const path of ['var/lib/muster', 'var/lib/rancher', 'efi'])
    mkdirSync(join(machine.root, path), { recursive: true })
  machine.file('/sys/class/net/eth0/device/driver', '')
  machine.file('/sys/class/net/eth0/carrier', '1\n')
  machine.file('/sys/class/net/eth0/flags', '0x1003\n')
  machine.file('/config/images.json', encodeRecords({ ...noRecords, blessed: [image] }))
  machine.file('/config/cloud-config/20_medium.yaml', textOf('former'))
})
afterEach(async () => {
  machine.remove()
  await agent.close()
})

/** What the agent says of the machine: with whom it is connected, and whether k3s is ready. */
function says(connected: boolean, isReady: boolean): void {
  const items = ['b', 'c'].map((nodeId) => ({ nodeId, connected, endpoint: '' }))
  const conditions = [{ type: 'K3sReady', status: String(isReady) }]
  agent.answer({
    '/v1/status': { conditions, waiting: [{ message: 'it is starting' }] },
    '/v1/members': { items: [{ nodeId: 'a', role: 'control-plane', liveness: 'alive' }] },
    '/v1/peers': { items },
  })
}

/** What the commands of a boot say. */
async function boot(): Promise<readonly string[]> {
  machine.reboot()
  machine.ran.length = 0
  await applyEarly(machine)
  return machine.ran.flatMap(([, , command = '']) => /^echo (\w+)$/.exec(command)?.slice(1) ?? [])
}

it.each([
  ['breaks the network', false, true, /^network: none of the 2 known peers [^|]*$/],
  ['stops k3s', true, false, /^k3s: k3s was ready before but is not ready yet: it is starting$/],
] as const)('goes back from one that %s', async (_, isConnected, isReady, reason) => {
  const site = siteConfigOfMachine(machine.root)
  const release = { id: digestOf(textOf('new')), version: 'today' }
  says(true, true)
  await site.prepare(release, Buffer.from(textOf('new')))
  await site.tryNext(image, await healthBaseline(machine.root, agent.socket))
  expect(await boot()).toEqual(['new'])

  says(isConnected, isReady)
  const words = ['health', '--wait', '--bless', '--timeout', '1']
  const environment = { MUSTER_ROOT: machine.root, MUSTER_SOCKET: agent.socket }
  expect(await muster(words, environment)).toMatchObject({ code: 1 })
  expect(await boot()).toEqual(['former'])
  expect(await site.look(release)).toEqual({
    state: 'refused',
    detail: expect.stringMatching(reason) as string,
  })
})
