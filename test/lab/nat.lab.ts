// Proves with real agents behind real routers that one reachable machine is enough for every pair to talk, whatever kind
// of network the others are in, and that a TCP connection outlives what routers and relays do.
// (two-places.lab.ts follows the manual's page, and mixes the kinds in one site.)
import { describe, expect, it } from 'vitest'
import type { PlaceLayout } from '../../src/lab/places.ts'
import { until, withLab } from '../support/site.ts'
import { eventually, hostsOf, isReady } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { converse, everyPairPings, inOverlay, netcheck, pathBecomes, pathOf } from './support/paths.ts'
import { tokenAlone } from './nat/token-alone.ts'

const lan = '192.168.1'

describe.skipIf(isSkipped)(`three places${skipNote}`, () => {
  it.each([
    ['public', 'nat', /^direct \(udp\)/, { udp: 'works', nat: 'easy' }],
    ['public', 'symmetric-nat', /^relayed by h1 \(udp\)/, { udp: 'works', nat: 'unclear' }],
    ['public', 'no-udp', /^relayed by h1 \(tcp\)/, { udp: 'blocked', nat: 'unknown' }],
    ['cloud', 'cloud', /^direct \(udp\)/, { udp: 'works', nat: 'easy' }],
    ['forwarded', 'strict-nat', /^direct \(udp\)/, { udp: 'works', nat: 'easy' }],
  ] as const)('h1 is %s, and h2 and h3 are behind %s', async (first, kind, path, network) => {
    const sameLan = (one: PlaceLayout['kind']): PlaceLayout =>
      one === 'public' || one === 'cloud' ? { kind: one } : { kind: one, lan }
    await withLab({ name: `nat-${kind}`, places: [first, kind, kind].map(sameLan), k3s: '' }, async (lab) => {
      const said = await inOverlay(lab)
      await everyPairPings(lab, said)
      await pathBecomes(lab, said, 'h2', 'h3', path)
      await everyPairPings(lab, said)
      const address = lab.locate('h2').publicAddress
      expect(await netcheck(lab, 'h2')).toMatchObject({ ...network, publicAddresses: [{ address }] })
      // In a cloud, all reach each other directly.
      if (first !== 'cloud') expect(said.get('h1')?.assignment?.role).toBe('control-plane')
    })
  })

  it('a connection outlives routers that forget and move, and a bad line', async () => {
    const places = [{ kind: 'public' }, { kind: 'nat' }, { name: 'shop', kind: 'nat' }] as const
    await withLab({ name: 'nat-luck', places, k3s: '' }, async (lab) => {
      const said = await inOverlay(lab)
      const conversation = await converse(lab, said, 'h2', 'h3')
      for (const fault of [
        () => lab.forgetMappings('shop'),
        () => lab.changeAddress('shop'),
        () => lab.setUplink('shop', { delayMs: 50, lossPercent: 2 }),
      ]) {
        await pathBecomes(lab, said, 'h2', 'h3', /^direct/)
        await fault()
        await conversation.goesOn()
      }
      await lab.cutPower('h3')
      await lab.start('h3')
      await everyPairPings(lab, await inOverlay(lab))
      await pathBecomes(lab, said, 'h2', 'h3', /^direct/)
    })
  })

  it('a connection outlives the node that relays it', async () => {
    const places = [{ kind: 'public', hosts: 3 }, { kind: 'symmetric-nat' }, { kind: 'no-udp' }] as const
    await withLab({ name: 'nat-relays', places, k3s: '' }, async (lab) => {
      const said = await inOverlay(lab)
      const conversation = await converse(lab, said, 'h4', 'h5')
      // A path that is being chosen again names no relay for a moment.
      const relay = (): Promise<string> =>
        eventually(
          lab,
          () => 'the path from h4 to h5 names no relay',
          200,
          async () => /by (h\d)/.exec(await pathOf(lab, 'h4', 'h5'))?.[1],
        )
      await lab.restart(await relay(), 'SIGKILL')
      await conversation.goesOn()
      await lab.cutPower(await relay())
      await conversation.goesOn()
    })
  })

  it('rented servers with a subnet each are one place, unless they are far apart', async () => {
    const places = [
      { kind: 'public', hosts: 3 },
      { name: 'far', kind: 'public' },
    ] as const
    await withLab({ name: 'nat-rented', places, startAgents: false }, async (lab) => {
      await lab.setUplink('far', { delayMs: 20 })
      await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
      await until(lab, 'the three near ones are the servers', 300, (said) => {
        const isAllReady = said.size === 4 && [...said.values()].every(isReady)
        return isAllReady && hostsOf(said, 'control-plane').join() === 'h1,h2,h3'
      })
      expect(await pathOf(lab, 'h1', 'h4')).toBe('direct (udp)')
    })
  })

  it('if the reachable machine does not relay, `why` names the pair and the remedy', async () => {
    const places = [{ kind: 'public' }, { kind: 'nat' }, { kind: 'nat' }] as const
    const moreConfig = '  relay:\n    enabled: false\n'
    await withLab({ name: 'nat-no-relay', places, moreConfig, k3s: '' }, async (lab) => {
      await until(lab, 'h2 misses its path', 120, (said) =>
        (said.get('h2')?.conditions ?? []).some(
          ({ type, status }) => type === 'PeersReachable' && status === 'false',
        ),
      )
      const { stdout } = await lab.exec('h2', ['muster', 'why'])
      expect(stdout).toMatch(/h2 (\S+ )?cannot connect to h3/)
      expect(stdout.split(lab.locate('h3').address), 'names the address once').toHaveLength(2)
      expect(stdout).toContain('muster relay')
    })
  })
})

describe.skipIf(isSkipped)(`the token alone${skipNote}`, () => {
  tokenAlone()
})
