// Proves the commands that decide who belongs to a cluster: what each signs and sends, and what it says comes next.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { startSharing } from '../../src/client/folder/share.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { fingerprint, secretDigest } from '../../src/client/admission.ts'
import { newNetwork } from '../../src/client/operator.ts'
import type { AccessResource, SignedRequestBody } from '../../src/api/resources.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import type { Statement } from '../../src/core/model/statement.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import { FakeAgent, muster } from './fake-agent.ts'
import { tokenOf } from '../../src/components/keys.ts'

const { token, operatorKey } = newNetwork({ name: 'site' })
const idOf = (name: string): string => `12D3KooW${name.padStart(44, 'a')}`
const machine = (name: string, fingerprint: string): object => ({
  nodeId: idOf(name),
  hostname: name,
  fingerprint,
})
const print = fingerprint(idOf('edge7'))
const guest = { ...machine('edge7', print), since: 40_000, fault: 'no-pass' }

let agent: FakeAgent
let key: string
let access: AccessResource
beforeEach(async () => {
  agent = new FakeAgent()
  await agent.listen()
  key = join(agent.directory, 'operator.key')
  writeFileSync(key, `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
  access = {
    apiVersion: 'muster/v1',
    kind: 'Access',
    now: 100_000,
    networkId: '1'.repeat(64),
    epoch: 0,
    clusterId: 'c'.repeat(32),
    level: 5,
    admission: 'voucher',
    serial: 3,
    applied: 3,
    operators: [operatorKey.publicKey],
    secret: '',
    self: { ...machine('h1', 'aaaa-bbbb-cccc-dddd'), isLetIn: true },
    guests: [guest],
    banned: [],
    vouchers: [],
  } as unknown as AccessResource
  agent.answer({
    '/v1/access': () => access,
    '/v1/members': () => ({
      items: ['h1', 'h2', ...(access.guests.length === 0 ? ['edge7'] : [])].map((name) => ({
        nodeId: idOf(name),
        hostname: name,
        name,
        role: 'worker',
      })),
    }),
    '/v1/token': { token },
    // The voters carry out each order at once.
    '/v1/order': () => {
      for (const statement of orders())
        if (statement.kind === 'access')
          access = { ...access, ...statement, kind: 'Access', applied: statement.serial }
        else if (statement.kind === 'admit' && statement.subject === idOf('edge7'))
          access = { ...access, guests: [] }
        else if (statement.kind === 'ban')
          access = { ...access, banned: statement.subjects.map((nodeId) => ({ nodeId, name: '' })) }
      return { accepted: true, reason: '', message: '' }
    },
  })
})
afterEach(() => agent.close())

/** What was signed and sent, in its order. */
function orders(): readonly Statement[] {
  return agent.requests
    .filter(({ url }) => url === '/v1/order')
    .map(({ body }) => JSON.parse(body) as SignedRequestBody)
    .flatMap(({ signed, tickets = [] }) => [...tickets, signed])
    .map((signed) => decodeStrict(signedStatementCodec, Buffer.from(signed, 'hex')).statement)
}

const sign = (...words: readonly string[]): ReturnType<FakeAgent['run']> =>
  agent.run(...words, '--operator-key', key)

it('marks the operator key of the site folder', async () => {
  access = { ...access, operators: ['ab'.repeat(32), operatorKey.publicKey] }
  writeFileSync(
    join(agent.directory, 'muster-site.json'),
    JSON.stringify({ name: 'site', operatorKey: 'operator.key' }),
  )
  await startSharing(new SiteFolder(agent.directory), key, () => undefined)
  const ran = await muster(['access'], { MUSTER_SOCKET: agent.socket, MUSTER_SITE: agent.directory })
  expect(ran.stdout + ran.stderr).toContain(`abababababab…, ${operatorKey.publicKey.slice(0, 12)}… (yours).`)
})

describe('who waits outside', () => {
  it('is listed with what to compare, and how to let it in', async () => {
    access = { ...access, vouchers: [{ key: 'ab', machines: 9, used: 3, until: '2027-01-31T00:00:00.000Z' }] }
    expect(await agent.run('access')).toEqual({
      code: 0,
      stderr: '',
      stdout: `Admission: voucher (new nodes must be admitted by the operator, or have a voucher).
Operator keys: ${operatorKey.publicKey.slice(0, 12)}….
Voucher: 3 of 9 used, expires 2027-01-31.

PENDING NODE   FINGERPRINT           SINCE   WHY               ID
edge7          ${print}   60s     is not admitted   ${idOf('edge7')}

Check that the machine's console shows the same fingerprint, then run \`muster node admit FINGERPRINT --operator-key FILE\`.
`,
    })
  })

  it('is told how to come in', async () => {
    access = { ...access, self: { ...access.self, isLetIn: false } }
    expect((await agent.run('access')).stdout).toBe(
      'This node is not admitted. Run `muster node admit aaaa-bbbb-cccc-dddd --operator-key FILE`, here or on a node of the cluster.\n',
    )
  })

  it('is let in by fingerprint, hostname or id', async () => {
    const before = access
    for (const name of [print, 'edge7', idOf('edge7'), idOf('nobody-knows')]) {
      access = before
      const ran = await sign('node', 'admit', name)
      if (name.includes('nobody'))
        expect(ran).toMatchObject({ code: 2, stderr: expect.stringContaining('unknown node') })
      else expect(ran).toMatchObject({ code: 0, stderr: expect.stringContaining(`${name}: admitted\n`) })
    }
    expect(orders()).toMatchObject([1, 2, 3].map(() => ({ kind: 'admit', subject: idOf('edge7') })))
  })

  it('is not let in if one of the names is wrong, or means two machines', async () => {
    expect(await sign('node', 'admit', 'edge7', 'edge8')).toMatchObject({ code: 2 })
    access = {
      ...access,
      guests: [...access.guests, { ...access.guests[0]!, nodeId: idOf('twin'), fingerprint: '1-2' }],
    }
    expect(await sign('node', 'admit', 'edge7')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`is ambiguous: use one of ${print}, ${fingerprint(idOf('twin'))}`),
    })
    expect(orders()).toEqual([])
  })
})

it.each(['open', 'voucher', 'approve'] as const)(
  'a ban ends the token where admission is %s',
  async (admission) => {
    access = { ...access, admission }
    const { code, stdout, stderr } = await sign('node', 'ban', 'h2', idOf('h3'), '--keep-keys')
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining(': banned\n') })
    expect(orders()).toMatchObject([
      { kind: 'ban', subjects: [idOf('h2'), idOf('h3')].toSorted() },
      {
        kind: 'access',
        secret: secretDigest(tokenOf(stdout.trim())),
        revokes: { secrets: [secretDigest(tokenOf(token))] },
      },
    ])
  },
)

it('a ban is not sent to the node that it names', async () => {
  expect([(await sign('node', 'ban', 'h2', 'h1')).code, orders()]).toEqual([2, []])
})

describe('admission', () => {
  it('closes after each member has a pass, and says what comes next', async () => {
    access = { ...access, admission: 'open' }
    expect(await sign('admission', 'approve')).toMatchObject({
      code: 0,
      stderr:
        'admission is approve: `muster access` lists pending nodes, and `muster node admit` admits them\n',
    })
    expect(orders()).toMatchObject([
      { kind: 'admit', subject: idOf('h1') },
      { kind: 'admit', subject: idOf('h2') },
      { kind: 'access', serial: 4, admission: 'approve', operators: [operatorKey.publicKey] },
    ])
  })

  it('needs a cluster with an operator', async () => {
    access = { ...access, operators: [] }
    expect(await sign('admission', 'approve')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_NO_OPERATOR'),
    })
  })

  it('that ignores vouchers is told to whoever makes one', async () => {
    const make = ['voucher', 'new', '--machines', '2', '--until', '2d']
    expect((await sign(...make)).stderr).toMatch(
      /^2 machines may join with this voucher until \d{4}-\d\d-\d\d\n$/,
    )
    access = { ...access, admission: 'approve' }
    const { stdout, stderr } = await sign(...make)
    expect(stdout).toMatch(/^muster-voucher1-\S+\n$/)
    expect(stderr).toContain('accepts vouchers only after `muster admission voucher`\n')
  })

  it.each([
    ['0', '30d', '--machines'],
    ['3', 'soon', "--until must be a date such as 2027-01-31 or a duration such as 30d, not 'soon'"],
    ['3', '2020-01-01', '--until 2020-01-01 is in the past'],
  ])('a voucher for %s machines until %s is a usage error', async (machines, until, message) => {
    expect(await sign('voucher', 'new', '--machines', machines, '--until', until)).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringContaining(message),
    })
  })
})

describe('a new secret', () => {
  it('goes to the agent with its order, and to the operator as a token of the same network', async () => {
    const { code, stdout, stderr } = await sign('token', 'rotate')
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining('is no longer valid') })
    const secret = (
      JSON.parse(agent.requests.find(({ url }) => url === '/v1/order')!.body) as SignedRequestBody
    ).secret
    expect(secret).toMatch(/^[0-9a-f]{64}$/)
    expect(stdout).not.toContain(token)
    const inspected = await muster(['token', 'inspect', '-o', 'json'], {}, stdout)
    expect(JSON.parse(inspected.stdout)).toMatchObject({ name: 'site', operatorKey: operatorKey.publicKey })
    expect(orders()).toMatchObject([{ kind: 'access', admission: 'voucher', secret: access.secret }])
  })

  it('can be asked for later', async () => {
    expect(await agent.run('token', 'show')).toEqual({ code: 0, stdout: `${token}\n`, stderr: '' })
  })
})

describe('the addresses of a banned node', () => {
  beforeEach(() => {
    access = { ...access, banned: [{ nodeId: idOf('h3'), name: 'h3', addresses: ['192.0.2.3'] }] }
  })

  it('are listed, and freed by name or by address', async () => {
    expect((await agent.run('access')).stdout).toContain(
      'Blocked addresses: 192.0.2.3 (h3). `muster node unblock',
    )
    expect(await sign('node', 'unblock', 'h2')).toMatchObject({ code: 2 })
    expect(await sign('node', 'unblock', '192.0.2.3')).toMatchObject({
      code: 0,
      stderr: '192.0.2.3: unblocked\n',
    })
    expect(orders()).toMatchObject([{ kind: 'access', admission: 'voucher', unblocked: [idOf('h3')] }])
  })
})

describe('an operator key', () => {
  it('cannot remove itself: the other one may be a typing error', async () => {
    expect(await sign('operator', 'add', 'ab'.repeat(32))).toMatchObject({ code: 0 })
    const { code, stderr } = await sign('operator', 'remove', key)
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('ERR_OPERATOR_SELF') })
    expect(orders()).toHaveLength(1)
  })
})

describe('one command after another', () => {
  const second = 'ab'.repeat(32)

  it('a key that the token does not name cannot replace the passes of the members', async () => {
    access = { ...access, operators: [operatorKey.publicKey, second], tokenKey: second }
    expect(await sign('admission', 'approve')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('ERR_NOT_TOKEN_KEY'),
    })
    expect(orders()).toEqual([])
    expect((await sign('voucher', 'new', '--machines', '1')).stderr).toContain('ERR_NOT_TOKEN_KEY')
    expect((await sign('node', 'admit', print)).stderr).toContain(
      'trusts only the key in its token, abababababab',
    )
  })

  it.each([
    [second, ['admit', 'access']],
    [operatorKey.publicKey, ['access']],
  ])(
    'the members that are not banned are admitted again only if the key of the token is removed',
    async (tokenKey, kinds) => {
      const banned = [{ nodeId: idOf('h2'), name: 'h2' }]
      access = { ...access, operators: [operatorKey.publicKey, second], tokenKey, banned }
      expect(await sign('operator', 'remove', second, '--keep-keys')).toMatchObject({ code: 0 })
      // The last one rotates the token.
      expect(orders().map(({ kind }) => kind)).toEqual([...kinds, 'access'])
    },
  )

  it('a rotation that another request displaced fails, and says that the printed token may be void', async () => {
    agent.answer({
      '/v1/access': () => ({ ...access, applied: access.serial + orders().length }),
      '/v1/token': { token },
      '/v1/order': { accepted: true },
    })
    expect(await sign('token', 'rotate')).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^muster2-/),
      stderr: expect.stringMatching(/Keep both.*last line of .*new-tokens.*concurrent change/s),
    })
  })

  it('a ban names the addresses of its node, or says that none is known', async () => {
    const items = [
      { nodeId: idOf('h2'), name: 'h2', endpoints: ['/ip4/192.0.2.2/tcp/7946'] },
      { nodeId: idOf('h3'), name: 'h3', endpoints: [], liveness: 'unknown' },
    ]
    agent.answer({
      '/v1/access': () => ({ ...access, level: 5, banned: orders().length > 0 ? items : [] }),
      '/v1/members': { items },
      '/v1/order': { accepted: true },
    })
    expect((await sign('node', 'ban', 'h2', 'h3')).stderr).toMatch(
      /has not heard from h3 .* no address to block/s,
    )
    expect(orders()).toMatchObject([{ addresses: { [idOf('h2')]: ['192.0.2.2'] } }])
  })
})
