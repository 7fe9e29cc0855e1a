// Proves what the commands print and how they exit, with made-up answers of an agent: texts, formats, exit codes.
import { X509Certificate } from 'node:crypto'
import { chmodSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { selfSigned } from '../../src/adapters/k3s/self-signed.ts'
import { parse } from 'yaml'
import type { MemberList, PlanResource } from '../../src/api/resources.ts'
import { parseGoal } from '../../src/client/goals.ts'
import { statusFixture } from '../support/status-fixture.ts'
import { errorBody, FakeAgent, muster } from './fake-agent.ts'

const assignment = {
  role: 'control-plane',
  name: 'h1',
  address4: '10.144.0.1',
  address6: 'fd00::1',
  reason: 'fittest',
} as const
const plan = {
  clusterId: '37302f9c33fd22d1',
  generation: 2,
  hash: 'a799445cdfd8252b',
  phase: 'active',
  epoch: 0,
  level: 1,
} as const
const notReady = errorBody('ERR_NOT_READY', 'There is no active cluster yet.', 3)

describe('the verbs', () => {
  let agent: FakeAgent

  beforeEach(async () => {
    agent = new FakeAgent()
    await agent.listen()
  })
  afterEach(() => agent.close())

  it('a user without rights is told to use root', async () => {
    chmodSync(agent.socket, 0o000)
    chmodSync(agent.directory, 0o755)
    // Root may open any socket: ask as somebody else.
    const isRoot = process.geteuid?.() === 0
    if (isRoot) process.seteuid?.(65_534)
    const ran = await agent.run('status').finally(() => isRoot && process.seteuid?.(0))
    expect(ran).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(/Permission denied.*sudo/s),
    })
  })

  it('status names what is awaited: have, need, who, since when, when next', async () => {
    agent.answer({ '/v1/status': statusFixture() })
    expect(await agent.run('status')).toEqual({
      code: 0,
      stderr: '',
      stdout: `Node:     h1, muster 0.1.0
Phase:    membership
Role:     none yet
Nodes:    2 of 2 alive, 1 connected

WAITING FOR   HAVE   MISSING   SINCE   RETRY   WHY
machines      2/3    h3        41s     in 3s   Two of three machines are here.

CONDITION     STATUS   REASON           SINCE   MESSAGE
AddressFree   false    AddressOverlap   60s     The overlay is in the way.

Run \`muster why\` to see what to do.
`,
    })
  })

  it('status says so when nothing is awaited, and wide shows what holds', async () => {
    agent.answer({ '/v1/status': statusFixture({ waiting: [], assignment, plan, phase: 'k3s' }) })
    const { stdout } = await agent.run('status', '-o', 'wide')
    expect(stdout).toMatch(/^Node: +h1 \(12D3KooW[^]*Not waiting for anything\.\n/)
    expect(stdout).toContain('Role:     control-plane as h1, 10.144.0.1, fd00::1\n')
    expect(stdout).toContain('Plan:     generation 2, active, a799445cdfd8 of cluster 37302f9c33fd\n')
    expect(stdout).toMatch(/^PeersFound +true/m)
    expect(stdout).toMatch(/Start the others\.$/m)
  })

  it('json and yaml are what the agent said, whole', async () => {
    const status = statusFixture()
    agent.answer({ '/v1/status': status })
    expect(JSON.parse((await agent.run('status', '-o', 'json')).stdout)).toEqual(status)
    expect(parse((await agent.run('status', '-o', 'yaml')).stdout)).toEqual(status)
  })

  it('status --watch prints every change, one JSON value a line, until it is stopped', async () => {
    const controller = new AbortController()
    agent.answer({ '/v1/watch': [statusFixture(), statusFixture({ phase: 'plan' })] })
    const watching = muster(
      ['status', '-w', '-o', 'json'],
      { MUSTER_SOCKET: agent.socket },
      '',
      controller.signal,
    )
    while (agent.requests.length === 0) await new Promise((resolve) => setTimeout(resolve, 10))
    await new Promise((resolve) => setTimeout(resolve, 100))
    controller.abort()
    const lines = (await watching).stdout.trim().split('\n')
    expect(lines.slice(0, 2).map((line) => (JSON.parse(line) as { phase: string }).phase)).toEqual([
      'membership',
      'plan',
    ])
  })

  it('get nodes shows ages, marks this node, and has more columns when wide', async () => {
    const member = {
      nodeId: '12D3KooWxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx1',
      hostname: 'h1',
      self: true,
      liveness: 'alive',
      phase: 'k3s-ready',
      note: '',
      role: 'control-plane',
      name: 'h1',
      address4: '10.144.0.1',
      address6: 'fd00::1',
      version: '0.1.0',
      level: 1,
      k3sVersion: 'v1',
      generation: 2,
      incarnation: 1,
      endpoints: ['/ip4/10.77.0.1/tcp/1'],
      since: 0,
      lastHeard: 0,
    } as const
    const other = {
      ...member,
      self: false,
      name: '',
      hostname: 'h2',
      role: '',
      address4: '',
      generation: -1,
    } as const
    const list: MemberList = {
      apiVersion: 'muster/v1',
      kind: 'MemberList',
      now: 4_200,
      items: [member, { ...other, liveness: 'suspect', phase: 'waiting', lastHeard: 1_200 }],
    }
    agent.answer({ '/v1/members': list })
    expect((await agent.run('get', 'nodes')).stdout)
      .toBe(`NAME   STATE     PROGRESS    ROLE            ADDRESS      PLAN   LAST SEEN   NOTE
h1*    alive     k3s-ready   control-plane   10.144.0.1   2      -           -
h2     suspect   waiting     -               -            -      3s          -
`)
    expect((await agent.run('get', 'nodes', '-o', 'wide')).stdout).toContain('/ip4/10.77.0.1/tcp/1')
    // What others say of themselves neither moves the cursor nor makes up a row.
    const note = '\u001B[2J\u009B1A\u0007\nh9     alive'
    agent.answer({ '/v1/members': { ...list, items: [{ ...member, note }] } })
    expect((await agent.run('get', 'nodes')).stdout).toMatch(/^NAME.*\nh1\* .* \?\[2J\?1A\? h9     alive\n$/)
  })

  it('get plan and role list show names, not keys', async () => {
    const node = { ...assignment, nodeId: '12D3KooWxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx1' }
    const resource: PlanResource = {
      apiVersion: 'muster/v1',
      kind: 'Plan',
      summary: plan,
      parentHash: '',
      voters: [node.nodeId],
      grant: { number: 1, team: [node.nodeId] },
      openChange: null,
      caHash: '',
      operatorKey: 'none',
      operatorSerial: 0,
      certificate: { ballot: 3, proposer: node.nodeId, votes: [node.nodeId] },
      items: [node],
    }
    agent.answer({ '/v1/plan': resource })
    const { stdout } = await agent.run('get', 'plan')
    expect(stdout).toContain('Votes:    h1 (ballot 3)\nInitial:  servers h1 (attempt 1)\n')
    expect(stdout).toContain('Parent:   none (initial plan)\n')
    expect((await agent.run('role', 'list')).stdout).toBe(
      'NAME   ROLE            ADDRESS      REASON\nh1     control-plane   10.144.0.1   fittest\n',
    )
  })

  it('plan explain asks for the node as it was written', async () => {
    agent.answer({
      '/v1/explain?node=h%26x': { kind: 'Explanation', reasons: ['It is a worker.', 'So be it.'] },
    })
    expect((await agent.run('plan', 'explain', 'h&x')).stdout).toBe('It is a worker.\nSo be it.\n')
  })

  it.each(['kubeconfig', 'get-kubeconfig'])(
    '%s with nothing to give is an error, never an empty line',
    async (verb) => {
      agent.answer({ '/v1/kubeconfig': { status: 404, body: notReady } })
      expect(await agent.run(verb)).toEqual({
        code: 3,
        stdout: '',
        stderr:
          'muster: There is no active cluster yet.\n        `muster status` says what is awaited. (ERR_NOT_READY)\n',
      })
      agent.answer({ '/v1/kubeconfig': { kubeconfig: '\n' } })
      expect(await agent.run(verb)).toMatchObject({ code: 3, stdout: '' })
      agent.answer({ '/v1/kubeconfig': { kubeconfig: 'apiVersion: v1' } })
      expect(await agent.run(verb)).toMatchObject({ code: 0, stdout: 'apiVersion: v1\n' })
    },
  )

  it('kubeconfig says when its certificate expires, and how to get a new one', async () => {
    const { certificate } = await selfSigned('CN=admin', new Date())
    const kubeconfig = `users:\n- user:\n    client-certificate-data: ${btoa(certificate)}\n`
    const date = new X509Certificate(certificate).validToDate.toISOString().slice(0, 10)
    agent.answer({ '/v1/kubeconfig': { kubeconfig } })
    expect(await agent.run('kubeconfig')).toEqual({
      code: 0,
      stdout: kubeconfig,
      stderr: expect.stringMatching(`expires on ${date}.*muster kubeconfig`),
    })
  })

  describe('kubeconfig --server', () => {
    const kubeconfig = 'clusters:\n- cluster:\n    server: https://10.144.3.4:6443\n  name: default\n'
    const h1 = { name: 'h1', role: 'control-plane', address4: '10.144.3.4', address6: 'fd00::4' }
    const answers = {
      '/v1/kubeconfig': { kubeconfig },
      '/v1/spec': { spec: { k3s: { tlsSan: ['k8s.example.org', '192.0.2.7', '2001:db8::7'] } } },
      '/v1/plan': { items: [h1, { ...h1, name: 'h2', role: 'worker' }] },
    }

    it.each([
      ['k8s.example.org', 'https://k8s.example.org:6443'],
      ['K8S.example.org:443', 'https://K8S.example.org:443'],
      ['192.0.2.7', 'https://192.0.2.7:6443'],
      ['2001:db8::7', 'https://[2001:db8::7]:6443'],
      ['[2001:db8::7]:8443', 'https://[2001:db8::7]:8443'],
      ['h1', 'https://h1:6443'],
      ['localhost:16443', 'https://localhost:16443'],
    ])('%s writes that address and is content', async (server, url) => {
      agent.answer(answers)
      expect(await agent.run('kubeconfig', '--server', server)).toEqual({
        code: 0,
        stdout: kubeconfig.replace('https://10.144.3.4:6443', url),
        stderr: '',
      })
    })

    it.each(['other.example.org', 'h2'])('%s is written, with a warning', async (server) => {
      agent.answer(answers)
      expect(await agent.run('kubeconfig', '--server', server)).toEqual({
        code: 0,
        stdout: expect.stringContaining(`server: https://${server}:6443\n`),
        stderr: expect.stringContaining(`the API server's certificate does not include ${server} (tls_san)`),
      })
    })

    it.each(['https://h1', 'h1:0', 'h1:70000', 'a b', ''])('%j is a usage error', async (server) => {
      agent.answer(answers)
      expect(await agent.run('kubeconfig', '--server', server)).toMatchObject({ code: 2, stdout: '' })
    })
  })

  it('says when there is no agent, or something else behind the socket', async () => {
    agent.answer({ '/v1/status': { status: 200, body: '<html>' }, '/v1/why': { status: 500, body: {} } })
    for (const verb of ['status', 'why']) {
      expect(await agent.run(verb)).toMatchObject({
        code: 3,
        stdout: '',
        stderr: expect.stringContaining('Cannot reach the agent'),
      })
    }
    expect(await muster(['why', '--root', '/nowhere'])).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('Cannot reach the agent at /nowhere/run/muster/agent.sock.'),
    })
  })

  it('wait ends when the goal is reached, and says what was awaited when it is not', async () => {
    agent.answer({ '/v1/status': statusFixture() })
    expect(await agent.run('wait', 'active', '--timeout', '1ms')).toMatchObject({
      code: 3,
      stdout: '',
      stderr: expect.stringContaining(
        'Timed out after 0 s: not active; still waiting for machines 2/3, missing h3, for 41s, retry in 3s: Two of three machines are here.\n',
      ),
    })
    agent.answer({ '/v1/status': statusFixture({ plan }) })
    expect(await agent.run('wait', 'active')).toEqual({ code: 0, stdout: '', stderr: '' })
    agent.answer({ '/v1/status': { ...statusFixture({ plan }), waiting: [] } })
    expect((await agent.run('wait', 'plan=99', '--timeout', '1ms')).stderr).toMatch(
      /^waiting for plan=99, in phase \w+\n/,
    )
  })

  it('wait says once that no agent answers, and refuses a condition that no node has', async () => {
    const alone = ['wait', 'active', '--timeout', '700ms', '--root', '/nowhere']
    const { code, stderr } = await muster(alone)
    expect(code).toBe(3)
    const line = 'waiting for the agent at /nowhere/run/muster/agent.sock to respond'
    expect(stderr.split(line)).toHaveLength(3)
    expect(stderr).toMatch(
      new RegExp(`^${line}\nmuster: Timed out after 1 s: not active; still ${line}\\.\n`),
    )
    agent.answer({ '/v1/status': statusFixture() })
    expect(await agent.run('wait', 'PeerFound')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("'PeerFound' is not a node condition; did you mean 'PeersFound'?"),
    })
    expect(await agent.run('wait', 'Departed', '--timeout', '1ms')).toMatchObject({ code: 3 })
  })

  it.each([
    ['chartered', true],
    ['granted', true],
    ['active', true],
    ['plan=2', true],
    ['plan=3', false],
    ['membership', true],
    ['overlay', true],
    ['k3s', false],
    ['PeersFound', true],
    ['Chartered', false],
    ['NeverHeardOf', false],
    ['ready', false],
  ])('goal %s', (goal, isReached) => {
    expect(parseGoal(goal)(statusFixture({ plan, phase: 'overlay' }))).toBe(isReached)
    expect(parseGoal('chartered')(statusFixture())).toBe(false)
  })
})
