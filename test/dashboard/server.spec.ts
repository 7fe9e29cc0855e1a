// Proves whom `muster dashboard --web` serves, and what a page can and cannot make the operator key sign.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { SignedRequestBody } from '../../src/api/resources.ts'
import { fingerprint } from '../../src/client/admission.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import type { Message } from '../../src/dashboard/messages.ts'
import { pageFiles } from '../../src/dashboard/page-files.ts'
import type { SiteEntry } from '../../src/site-view/view.ts'
import { FakeSite, release } from '../cli/fake-site.ts'
import { busy, factsFixture, idOf, siteFixture } from './fixture.ts'
import { patiently, Running, SiteRoutes } from './running.ts'
import { newNetwork } from '../../src/client/operator.ts'

let site: FakeSite
let running: Running
let link: URL
let token = ''
beforeEach(async () => {
  site = new FakeSite()
  await site.listen()
  token = ''
})
afterEach(async () => {
  await running[Symbol.asyncDispose]()
  await site.agent.close()
})

async function start(...words: readonly string[]): Promise<void> {
  const routes = new SiteRoutes(site.agent, factsFixture(busy(siteFixture(3))))
  routes.show(Object.assign({ token: 'planted-secret' }, routes.facts.site))
  running = new Running(['dashboard', '--web', '--socket', site.agent.socket, ...words])
  link = new URL(await running.link())
  token = (JSON.parse((await send('/api/session', { code: link.hash.slice(6) })).body) as { token: string })
    .token
}

async function open(
  path: string,
  body?: object,
  change: Readonly<Record<string, string>> = {},
): Promise<IncomingMessage> {
  const usual = { origin: link.origin, authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const headers = Object.fromEntries(
    Object.entries({ ...usual, ...change }).filter(([, value]) => value !== ''),
  )
  const sent = request(`${link.origin}${path}`, {
    method: body === undefined ? 'GET' : 'POST',
    headers,
    agent: false,
  })
  return ((await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage])[0]
}

async function send(
  ...words: Parameters<typeof open>
): Promise<{ status: number | undefined; body: string }> {
  const response = await open(...words)
  return { status: response.statusCode, body: await text(response) }
}

async function firstSite(): Promise<SiteEntry> {
  for await (const line of createInterface({
    input: (await open('/api/stream')).on('error', () => undefined),
  }).on('error', () => undefined)) {
    const message = JSON.parse(line) as Message
    if (message.kind === 'site') return message
  }
  throw new Error('the stream has ended')
}

const signed = (): readonly object[] =>
  site.agent.requests
    .filter(({ url }) => url === '/v1/order')
    .map(({ body }) => Buffer.from((JSON.parse(body) as SignedRequestBody).signed, 'hex'))
    .map((bytes) => decodeStrict(signedStatementCodec, bytes).statement)

/** Responds to the question at the terminal that has this text. */
async function reply(question: string, answer: string): Promise<void> {
  await expect.poll(() => running.messages, patiently).toContain(question)
  running.messages = ''
  running.stdin.write(`${answer}\n`)
}

describe('the server of the page', () => {
  it('refuses a wrong Host, Origin or token, and signs nothing for them', async () => {
    await start('--operator-key', site.key)
    site.change({ image: release, level: 5 })
    const pause = { verb: 'pause', site: (await firstSite()).name }
    const other = `rebound.example:${link.port}`
    const cases: readonly (readonly [number, ...Parameters<typeof open>])[] = [
      [421, '/', undefined, { host: other }],
      [421, '/', undefined, { host: `localhost:${link.port}` }],
      [421, '/api/action', pause, { host: other, origin: `http://${other}` }],
      [403, '/api/action', pause, { origin: 'http://127.0.0.1:1' }],
      [403, '/api/action', pause, { origin: 'null' }],
      [403, '/api/action', pause, { origin: '' }],
      [403, '/api/action', pause, { 'sec-fetch-site': 'same-site' }],
      [403, '/api/stream', undefined, { origin: `http://${other}` }],
      [415, '/api/action', pause, { 'content-type': 'text/plain' }],
      [401, '/api/action', pause, { authorization: '' }],
      [401, '/api/stream', undefined, { authorization: `Bearer ${'x'.repeat(token.length)}` }],
      [
        401,
        '/api/stream',
        undefined,
        { authorization: `Bearer ${new URL(await running.link()).hash.slice(6)}` },
      ],
      [401, '/api/session', { code: link.hash.slice(6) }],
      [401, '/api/session', {}],
      [400, '/api/action', { ...pause, signed: '00' }],
      [400, '/api/action', { verb: 'constructor' }],
      [413, '/api/action', { ...pause, site: 'x'.repeat(5_000) }],
      [404, '/v1/token'],
    ]
    for (const [status, ...words] of cases)
      expect((await open(...words)).resume().statusCode, JSON.stringify(words)).toBe(status)
    expect(signed()).toEqual([])
    expect(await send('/api/action', pause)).toEqual({ status: 200, body: expect.stringContaining('paused') })
    expect(signed()).toMatchObject([{ kind: 'rollout', isPaused: true }])
  })

  it('listens on loopback, and serves a small page that may load nothing else', async () => {
    await start()
    const port = Number(link.port).toString(16).toUpperCase().padStart(4, '0')
    expect(readFileSync('/proc/net/tcp', 'utf8')).toContain(`0100007F:${port} 00000000:0000 0A`)
    const { headers } = (await open('/')).resume()
    expect(headers['content-security-policy']).toMatch(/^default-src 'self';.*frame-ancestors 'none'/)
    expect(Object.keys(headers).filter((name) => /cookie|^access-control/.test(name))).toEqual([])
    const files = [...(await pageFiles()).values()]
    expect(files.reduce((bytes, file) => bytes + Buffer.byteLength(file.text), 0)).toBeLessThan(150_000)
  })

  it('is read-only without a key, and passes on only what it has named or computed', async () => {
    await start()
    const entry = await firstSite()
    expect((await send('/api/action', { verb: 'pause', site: entry.name })).status).toBe(403)
    expect(entry.view?.pending).toMatchObject([{ id: idOf(500), fingerprint: fingerprint(idOf(500)) }])
    expect(JSON.stringify(entry)).not.toContain('planted-secret')
  })

  it('bans only after a yes at the terminal, to a question with the id and the addresses', async () => {
    await start('--operator-key', site.key)
    const node = idOf(2)
    site.agent.answer({
      '/v1/access': () => ({
        ...site.rollout,
        level: 5,
        admission: 'approve',
        self: { nodeId: idOf(1) },
        secret: '',
        serial: 0,
        applied: 0,
        ...(signed().length > 1 && { ...signed()[1], applied: 1 }),
        banned: signed().map(() => ({ nodeId: node })),
      }),
      '/v1/token': { token: newNetwork({ name: 'shop' }).token },
      '/v1/members': {
        items: [{ nodeId: node, name: 'edge-3\u001B[2K', endpoints: ['/ip4/192.0.2.3/tcp/1'] }],
      },
      '/v1/order': { accepted: true },
    })
    const ban = { verb: 'ban', site: (await firstSite()).name, node }
    const answering = async (answer: string): Promise<string> => {
      running.messages = ''
      const outcome = send('/api/action', ban)
      await expect.poll(() => running.messages, patiently).toContain('Sign this?')
      expect(running.messages).toContain(
        `edge-3?[2K: fingerprint ${fingerprint(node)}, id ${node}\n  blocks 192.0.2.3`,
      )
      expect((await send('/api/action', ban)).body).toContain('still in progress')
      running.stdin.write(answer)
      return (await outcome).body
    }
    running.stdin.write('y\n')
    expect(await answering('\n')).toContain('not confirmed')
    expect((await send('/api/action', { ...ban, node: 'edge-3' })).body).toContain('by their id')
    expect(signed()).toEqual([])
    expect(await answering('y\n')).toContain('is banned')
    expect(signed()).toMatchObject([
      { kind: 'ban', addresses: { [node]: ['192.0.2.3'] } },
      { kind: 'access' },
    ])
  })

  it('asks again if the node resolves the id of a ban to another node', async () => {
    await start('--operator-key', site.key)
    const [decoy, victim] = ['A'.repeat(52), idOf(2)]
    const items = [
      { nodeId: decoy, name: 'decoy', endpoints: [] },
      { nodeId: victim, name: decoy, endpoints: [] },
    ]
    site.agent.answer({
      '/v1/access': () => ({
        ...site.rollout,
        self: { nodeId: idOf(1) },
        guests: [],
        banned: signed().map(() => ({ nodeId: victim })),
      }),
      '/v1/members': () => ({ items: items.splice(0, 1) }),
      '/v1/order': { accepted: true },
    })
    const outcome = send('/api/action', { verb: 'ban', site: (await firstSite()).name, node: decoy })
    await reply(`id ${decoy}`, 'y')
    await Promise.race([outcome, reply(`id ${victim}`, 'n')])
    expect([(await outcome).body, signed()]).toEqual([expect.stringContaining('not confirmed'), []])
  })

  it('resumes at once, and aborts or removes only after a yes at the terminal', async () => {
    await start('--operator-key', site.key)
    site.change({ image: release, level: 5, isPaused: true })
    const { name } = await firstSite()
    expect((await send('/api/action', { verb: 'resume', site: name })).body).toContain('has resumed')
    const aborted = send('/api/action', { verb: 'abort', site: name })
    await reply('stops following its channel', 'y')
    expect((await aborted).body).toContain('was aborted')
    expect(site.orders).toMatchObject([{ image: release, isPaused: false }, { isPaused: false }])

    const node = idOf(2)
    site.agent.answer({
      '/v1/spec': () => ({ ...site.rollout, spec: site.spec.spec }),
      '/v1/members': { items: [{ nodeId: node, name: 'edge-3', incarnation: 4, lastHeard: null }] },
      '/v1/status': { conditions: [] },
      '/v1/order': { accepted: true, message: 'It will be removed.' },
    })
    for (const [answer, said, count] of [
      ['n', 'not confirmed', 2],
      ['y', 'will be removed', 3],
    ] as const) {
      const outcome = send('/api/action', { verb: 'remove', site: name, node })
      await reply(`edge-3: fingerprint ${fingerprint(node)}`, answer)
      expect([(await outcome).body, signed().length]).toEqual([expect.stringContaining(said), count])
    }
    expect(signed()[2]).toMatchObject({ kind: 'remove', subject: node, incarnation: 4 })
  })
})
