// Proves that `muster connect` does not take a banned node's word for who the others are, although relays still list it.
import { createServer } from 'node:http'
import { duplexPair } from 'node:stream'
import { expect, it } from 'vitest'
import { apiVersion } from '../../src/api/resources.ts'
import { RemoteSite } from '../../src/client/connect/remote-site.ts'
import type { OperatorClient, OperatorSession } from '../../src/components/connect.ts'

/** A site whose nodes answer in this order. Each names them all, and knows whether it is banned itself. */
function siteOf(present: readonly string[], banned: ReadonlySet<string>, pinned?: string): RemoteSite {
  const sessionWith = async ({ id }: { readonly id: string }): Promise<object> => {
    await new Promise((resolve) => setTimeout(resolve, 20 * present.indexOf(id)))
    return { node: id, hasPlan: true, connection: { status: 'open' } }
  }
  const openTunnel = async ({ node }: OperatorSession): Promise<object> => {
    const members = present.map((nodeId) => ({ nodeId, name: nodeId, role: 'worker', endpoints: [] }))
    const conditions = banned.has(node) ? [{ type: 'AccessGranted', status: 'false', reason: 'Banned' }] : []
    // The node named `removed` has lost its place, so the others do not report to it.
    const nodes = members.map((one) => ({
      ...one,
      knowledge: node === 'removed' && one.nodeId !== node ? 'refused' : 'current',
    }))
    const [near, far] = duplexPair()
    createServer(({ url }, response) =>
      response.end(
        JSON.stringify({
          apiVersion,
          nodes,
          via: { name: node },
          items: url === '/v1/members' ? members : conditions,
        }),
      ),
    ).emit('connection', far)
    return near
  }
  const client = { present, found: [], relays: [], sessionWith, openTunnel }
  return new RemoteSite(client as unknown as OperatorClient, { peers: [], pinned })
}

it('passes over a banned node that answers first', async () => {
  expect(await siteOf(['h1', 'h2'], new Set(['h1'])).refresh()).toBe('h2')
})

it('asks a member for the site if a removed node answers first', async () => {
  const site = siteOf(['removed', 'h2'], new Set())
  expect([await site.refresh(), (await site.survey()).via.name]).toEqual(['removed', 'h2'])
})

it('moves on when its node is banned', async () => {
  const banned = new Set<string>()
  const site = siteOf(['h1', 'h2'], banned)
  const first = await site.refresh()
  banned.add(first)
  expect(await site.refresh()).not.toBe(first)
})

it('says so if no other node answers, unless the operator has chosen that one', async () => {
  await expect(siteOf(['h1'], new Set(['h1'])).refresh()).rejects.toThrow('is banned')
  expect(await siteOf(['h1'], new Set(['h1']), 'h1').refresh()).toBe('h1')
})

it('believes only the node that the operator has chosen, whichever other one answers', async () => {
  const client = {
    present: ['other'],
    found: ['an address from the DHT'],
    relays: [],
    sessionAt: async () => ({ node: 'other', hasPlan: true }),
    sessionWith: () => Promise.reject(new Error('it is off')),
  }
  const site = new RemoteSite(client as unknown as OperatorClient, { peers: [], pinned: 'h2' })
  await expect(site.refresh()).rejects.toThrow('not the expected one')
  expect(await siteOf(['other', 'h2'], new Set(), 'h2').refresh()).toBe('h2')
})
