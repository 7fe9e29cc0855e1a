// Proves that an operator's laptop reaches a site behind NAT by the operator key: through a relay that it reaches by an
// HTTP proxy, and through a node with a forwarded port.
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse } from 'yaml'
import type { MemberList } from '../../../src/api/resources.ts'
import { newNetwork, newOperatorKey, writeOperatorKey } from '../../../src/client/operator.ts'
import type { Background } from '../../../src/lab/background.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { configure, order } from '../support/gater.ts'
import type { Laptop } from '../support/far-machine.ts'
import { letIn } from '../support/far-machine.ts'
import { eventually } from '../support/kubernetes.ts'
import { oneLab } from '../support/scenarios.ts'

/** Asks the Kubernetes API for its nodes, as kubectl would with this kubeconfig. */
const listNodes = `const { clusters: [{ cluster }], users: [{ user }] } = JSON.parse(process.argv[1])
const pem = (data) => Buffer.from(data, 'base64')
const tls = { ca: pem(cluster['certificate-authority-data']), cert: pem(user['client-certificate-data']), key: pem(user['client-key-data']) }
require('https').get(cluster.server + '/api/v1/nodes', tls, (response) => response.pipe(process.stdout))`

export function connectByOperatorKey(): void {
  const directory = mkdtempSync(join(tmpdir(), 'muster-laptop-'))
  const file = (name: string): string => join(directory, name)
  const inRun = `MUSTER_CONNECT_DIRECTORY=${file('run')}`
  const waitMs = 180_000 * timeFactor
  const { token, operatorKey } = newNetwork({ name: 'site', bootstrap: { mode: 'expect', expect: 2 } })
  const scenario = oneLab({
    name: 'connect',
    startAgents: false,
    places: [
      { kind: 'strict-nat' },
      { kind: 'forwarded' },
      { kind: 'public', hosts: 0, extras: ['server'] },
      { kind: 'proxy-only', hosts: 0, extras: ['laptop'] },
      { kind: 'symmetric-nat', hosts: 0, extras: ['phone'] },
    ],
  })
  let laptop: Laptop
  let relay: Background
  let connect: Background
  afterAll(() => rmSync(directory, { recursive: true }))

  const connectFrom = (lab: Lab, machine: string, ...flags: readonly string[]): Promise<Background> =>
    lab.spawn(machine, ['env', inRun, 'muster', 'connect', ...flags])
  const onLaptop = async (...command: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await laptop.run('env', inRun, ...command)
    expect(code, stderr).toBe(0)
    return stdout
  }

  scenario('waits for a site that forms through a relay, and is not counted as a machine', async (lab) => {
    const relays = `[${lab.locate('server').publicAddress}]`
    const config = `#cloud-config\nmuster:\n  token: ${token}\n  admission: open\n  control_plane: 1\n  discovery: {relays: ${relays}}\n`
    writeFileSync(file('site.yaml'), config)
    await writeOperatorKey(file('first.key'), operatorKey)
    laptop = await letIn(lab, 'h1', 'laptop', directory)
    symlinkSync(join(lab.state.directory, 'bin/muster'), file('bin/muster'))
    const key = await lab.exec('laptop', ['muster', 'relay', 'key', '--config', file('site.yaml')])
    writeFileSync(file('relay.keys'), key.stdout)
    relay = await lab.spawn('server', ['muster', 'relay', '--keys', file('relay.keys')])
    configure(lab, 'h1', config)
    configure(lab, 'h2', `${config}  roles: [worker]\n`)
    await lab.start('h1')
    connect = await connectFrom(
      lab,
      'laptop',
      '--config',
      file('site.yaml'),
      '--operator-key',
      file('first.key'),
      '--timeout',
      '1h',
    )
    await connect.printed('connected to h1', waitMs)
    expect(await onLaptop('muster', '--host', 'h1.muster.internal', 'why')).toMatch(/1 of 2|1 more/)
    await lab.start('h2')
    await connect.printed('KUBECONFIG', waitMs)
    const { items } = JSON.parse(
      await onLaptop('muster', '--host', 'h2.muster.internal', 'get', 'nodes', '-o', 'json'),
    ) as MemberList
    expect(items.map(({ name }) => name).toSorted()).toEqual(['h1', 'h2'])
  })

  scenario('carries the Kubernetes API and ssh', async () => {
    const kubeconfig = await onLaptop('muster', '--host', 'h2.muster.internal', 'kubeconfig')
    expect(parse(kubeconfig)).toEqual(parse(readFileSync(file('run/kubeconfig'), 'utf8')))
    expect(await onLaptop(process.execPath, '-e', listNodes, JSON.stringify(parse(kubeconfig)))).toContain(
      'NodeList',
    )
    const login = `IdentityFile ${file('login')}\nStrictHostKeyChecking accept-new\nUserKnownHostsFile ${file('known_hosts')}\n`
    appendFileSync(file('ssh_config'), `Host *\n${login}`)
    // A command about the machine itself runs there, by ssh.
    const slots = await laptop.run(
      'env',
      inRun,
      'muster',
      '--host',
      'admin@h1.muster.internal',
      'machine',
      'slots',
    )
    expect(slots.stderr).not.toContain('ERR_SSH')
    expect(slots.stdout + slots.stderr).toMatch(/image/)
    appendFileSync(file('ssh_config'), `Include ${file('run/ssh_config')}\n`)
    const pipe = 'head -c 5000000 /dev/zero | ssh admin@h1.muster.internal cat | wc -c'
    expect(await onLaptop('sh', '-c', pipe)).toBe('5000000\n')
    const closed = await laptop.run('ssh', 'admin@h2.muster.internal', 'true')
    expect(closed.stderr).toContain('connection refused')
  })

  scenario('comes back after the relay, and ends when its key is removed', async (lab) => {
    await relay.stop('SIGKILL')
    await connect.printed('waiting for a node', waitMs)
    relay = await lab.spawn('server', ['muster', 'relay', '--keys', file('relay.keys')])
    await connect.printed(/waiting for a node[^]*connected to/, waitMs)
    await writeOperatorKey(file('second.key'), newOperatorKey())
    await onLaptop(
      'muster',
      '--host',
      'h1.muster.internal',
      'operator',
      'add',
      file('second.key'),
      '--operator-key',
      file('first.key'),
    )
    await order(
      lab,
      'h2',
      ['operator', 'remove', operatorKey.publicKey.slice(0, 12), '--keep-keys'],
      file('second.key'),
    )
    await connect.printed('not an operator key of this cluster', waitMs)
    await eventually(
      lab,
      () => 'it still runs',
      30,
      async () => (connect.isRunning ? undefined : true),
    )
    expect(existsSync(file('run/kubeconfig'))).toBe(false)
  })

  scenario('reaches the server through the one reachable node, without a relay', async (lab) => {
    await relay.stop()
    // The removal of the first key has rotated it.
    writeFileSync(file('token'), (await lab.exec('h2', ['muster', 'token', 'show'])).stdout)
    const flags = [
      '--token-file',
      file('token'),
      '--operator-key',
      file('second.key'),
      '--peer',
      lab.locate('h2').publicAddress,
    ]
    connect = await connectFrom(lab, 'phone', ...flags)
    expect(await connect.printed('KUBECONFIG', waitMs)).toContain('connected to h2')
    await connect.stop()
    expect(existsSync(file('run/socket'))).toBe(false)
  })
}
