// Proves that a site gets a new secret while it runs, with real hosts: no link of a member ends, newcomers with the new
// token are found, machines that missed it come back, and the old token opens nothing.
import { setTimeout as delay } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { canNetns, createNetLab } from '../../support/netns.ts'
import type { NetLab } from '../../support/netns.ts'
import { only, startHost } from './host.ts'
import type { TestHost } from './host.ts'

const endpoint = (index: number): string => `/ip4/10.9.0.${index + 1}/tcp/4710`
const quick = { backoffMaxMs: 1_000 }

async function withHosts(count: number, run: (lab: NetLab) => Promise<void>): Promise<void> {
  const plans = Array.from({ length: count }, (_, index) => ({
    ipv4: `10.9.0.${index + 1}/24`,
    linkLocal: false,
    // mDNS needs one.
    defaultRoute: true,
  }))
  const lab = await createNetLab('muster-rotate', plans)
  try {
    await run(lab)
  } finally {
    await lab.close()
  }
}

/** Waits until a host is connected to exactly these. */
async function linkedTo(host: TestHost, others: readonly TestHost[]): Promise<void> {
  const wanted = others.map(({ id }) => id).toSorted()
  await host.status(`links to ${wanted.length}`, (peers) => {
    const linked = peers.filter(({ connected }) => connected).map(({ id }) => id)
    return linked.toSorted().join() === wanted.join()
  })
}

describe.skipIf(!canNetns)('a new secret (skipped without root and network namespaces)', () => {
  it('reaches a whole site without an interruption', () =>
    withHosts(6, async (lab) => {
      const start = (index: number, token: string): Promise<TestHost> =>
        startHost(lab.host(index), index, { token, limits: quick })
      const members = await Promise.all([0, 1, 2].map((index) => start(index, 'one')))
      const [off, guest] = await Promise.all([start(3, 'one'), start(4, 'one')])
      const site = [...members, off, guest]
      await Promise.all(site.map((host) => linkedTo(host, others(host, site))))
      await off.process.kill()
      await Promise.all(members.map((host) => host.event('peer-down', ({ peer }) => peer === off.id)))

      const door = { banned: [], members: [...members, off].map(({ id }) => id).toSorted() }
      const rotate = (host: TestHost): void => {
        host.tell({ do: 'door', door })
        host.tell({ do: 'secrets', secrets: ['one-2', 'one'] })
      }
      for (const host of members) {
        rotate(host)
        // They do not all hear of it at once.
        await delay(500)
      }
      await linkedTo(guest, [])

      const newcomer = await start(5, 'one-2')
      const back = await start(3, 'one')
      await linkedTo(newcomer, members)
      await Promise.all(members.map((host) => linkedTo(host, others(host, [...members, back, newcomer]))))
      // It hears of the new secret from the others.
      rotate(back)
      back.tell({ do: 'keep', peers: [{ id: newcomer.id, endpoints: [endpoint(5)] }] })
      await linkedTo(back, [...members, newcomer])
      const whole = [...members, back, newcomer]
      const strangers = whole.flatMap((host) => host.seen('peer-refused')).map(({ code }) => code)
      expect(strangers).not.toContain('ForeignNetwork')

      for (const host of whole) host.tell({ do: 'secrets', secrets: ['one-2'] })
      // A machine from an old ISO knows no address, and understands no member's beacon.
      await guest.process.kill()
      const late = await start(4, 'one')
      await late.event('peer-refused', ({ code }) => code === 'TokenRotated')
      expect(late.seen('peer-up')).toEqual([])
      await Promise.all(whole.map((host) => linkedTo(host, others(host, whole))))
      for (const host of members) {
        const lost = host.seen('peer-down').map(({ peer }) => peer)
        expect(lost.toSorted()).toEqual([off.id, guest.id].toSorted())
      }
    }))

  it.each([
    ['by the one that has it', 0],
    ['by the one that missed it', 1],
  ])('keeps no member out that is dialled %s', (_, dialler) =>
    withHosts(2, async (lab) => {
      const init = { discovery: only('none') }
      const hosts = await Promise.all([
        startHost(lab.host(0), 0, { ...init, token: 'one-3', former: ['one-2', 'one'] }),
        startHost(lab.host(1), 1, { ...init, token: 'one' }),
      ])
      const members = hosts.map(({ id }) => id).toSorted()
      for (const host of hosts) host.tell({ do: 'door', door: { banned: [], members } })
      const peers = [{ id: hosts[1 - dialler]?.id ?? '', endpoints: [endpoint(1 - dialler)] }]
      hosts[dialler]?.tell({ do: 'keep', peers })
      await Promise.all(hosts.map((host) => host.event('peer-up')))
      expect(hosts.flatMap((host) => host.seen('peer-refused'))).toEqual([])
    }),
  )

  it.each(['mdns', 'beacon', 'dht'] as const)('lets newcomers find the site by %s alone', (means) =>
    withHosts(3, async (lab) => {
      const init = { discovery: only(means), limits: quick }
      const staticPeers = means === 'dht' ? [endpoint(0)] : []
      const a = await startHost(lab.host(0), 0, { ...init, token: 'one' })
      const b = await startHost(lab.host(1), 1, { ...init, token: 'one', staticPeers })
      await linkedTo(b, [a])
      const door = { banned: [], members: [a.id, b.id].toSorted() }
      for (const host of [a, b]) {
        host.tell({ do: 'door', door })
        host.tell({ do: 'secrets', secrets: ['one-2', 'one'] })
      }
      const newcomer = await startHost(lab.host(2), 2, { ...init, token: 'one-2', staticPeers })
      await linkedTo(newcomer, means === 'dht' ? [a] : [a, b])
    }),
  )

  it('is no way in for a banned machine, also where an address leads to it', () =>
    withHosts(2, async (lab) => {
      const init = { discovery: only('none'), limits: quick }
      const a = await startHost(lab.host(0), 0, { ...init, token: 'one', staticPeers: [endpoint(1)] })
      const b = await startHost(lab.host(1), 1, { ...init, token: 'one' })
      await Promise.all([a.event('peer-up'), b.event('peer-up')])
      a.tell({ do: 'door', door: { banned: [b.id], members: [a.id] } })
      await b.event('peer-down')
      await delay(4_000)
      // A dial would end with a refusal on both ends.
      expect([...a.seen('peer-refused'), ...b.seen('peer-refused')]).toEqual([])
      expect(a.seen('peer-up')).toHaveLength(1)
    }))
})

function others(host: TestHost, all: readonly TestHost[]): readonly TestHost[] {
  return all.filter((other) => other !== host)
}
