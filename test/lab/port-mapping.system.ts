// Proves against a real miniupnpd on a lab's routers that ports are mapped, renewed and removed in each protocol.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import type { Mapped } from '../../src/adapters/port-mapping/index.ts'
import type { Background } from '../../src/lab/background.ts'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { timeFactor } from '../support/time-factor.ts'
import { mappingsOf, startMiniupnpd, startStun } from './support/miniupnpd.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const fixture = (name: string): string[] => [
  process.execPath,
  fileURLToPath(new URL(`fixtures/${name}.ts`, import.meta.url)),
]
const offers = [
  { offer: 'nat-pmp', protocol: 'NAT-PMP', number: 1 },
  { offer: 'upnp-1', protocol: 'UPnP', number: 2 },
  { offer: 'upnp-2', protocol: 'UPnP', number: 3 },
] as const

describe.skipIf(isSkipped).concurrent(`port mapping${skipNote}`, () => {
  let lab: Lab
  let stun: string

  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'muster-mapping-'))
    const dismiss = reapAfterThisProcess(directory)
    process.env['MUSTER_LAB_DIRECTORY'] = directory
    lab = await createLab({
      k3s: '',
      startAgents: false,
      places: [
        ...offers.map(({ offer }) => ({ name: offer, kind: 'nat', hosts: 2 }) as const),
        { kind: 'nat' },
        { kind: 'public', hosts: 0, extras: ['server'] },
      ],
    })
    stun = await startStun(lab, 'server')
    return async () => {
      await lab.down()
      dismiss()
      rmSync(directory, { recursive: true, force: true })
    }
  })

  it.each(offers)('opens, renews and closes ports by $offer', async ({ offer, protocol, number }) => {
    const [first, second] = [`h${2 * number - 1}`, `h${2 * number}`]
    const [address, lan] = [`203.0.113.${number}`, `192.168.${number}`]
    const daemon = await startMiniupnpd(lab, offer, offer, stun)
    const [probed, one] = await Promise.all([probe(second), lab.spawn(first, fixture('port-mapper'))])
    expect(probed).toEqual({
      gateway: `${lan}.1`,
      protocols: [protocol],
      externalAddress: address,
      isBehindNat: false,
    })
    expect(await mapped(one)).toEqual({ protocol, address, linkPort: 4710, overlayPort: 4711 })
    const ofFirst = ['tcp 4710', 'tcp 4711', 'udp 4711'].map((port) => `${port} > ${lan}.2:${port.slice(4)}`)
    await soon(async () => expect(await mappingsOf(lab, offer)).toEqual(ofFirst))

    // Its neighbour gets other ports, and the internet reaches it there.
    const [other, server] = await Promise.all([
      lab.spawn(second, fixture('port-mapper')),
      lab.spawn(second, [...fixture('network-probe'), 'serve', '4710', '4711']),
    ])
    const [{ linkPort, overlayPort }] = await Promise.all([mapped(other), server.printed('serving')])
    const ask = async (): Promise<string> => {
      const asked = [
        ['tcp', `${address}:${linkPort}`, `${address}:${overlayPort}`],
        ['udp', '0', `${address}:${overlayPort}`],
      ].map((words) => lab.exec('server', [...fixture('network-probe'), ...words]))
      return (await Promise.all(asked)).map(({ stdout }) => stdout).join('')
    }
    await soon(async () => expect(await ask()).toMatch(/^(198\.51\.100\.201:\d+\n){3}$/))
    await other.stop()
    await soon(async () => expect(await mappingsOf(lab, offer)).toEqual(ofFirst))

    // The router restarts, with another address and no mappings.
    await daemon.stop('SIGKILL')
    const changed = await lab.changeAddress(offer)
    await startMiniupnpd(lab, offer, offer, stun)
    await one.printed(changed, 60_000 * timeFactor)
    await soon(async () => expect(await mappingsOf(lab, offer)).toEqual(ofFirst))
  })

  it('says so if the router offers nothing', async () => {
    const mapper = await lab.spawn('h7', fixture('port-mapper'))
    expect(await probe('h7')).toEqual({ gateway: '192.168.4.1', protocols: [], isBehindNat: false })
    await mapper.printed('the router 192.168.4.1 offers neither NAT-PMP nor UPnP', 60_000 * timeFactor)
  })

  async function probe(host: string): Promise<unknown> {
    return JSON.parse((await lab.exec(host, [...fixture('port-mapper'), 'probe'])).stdout)
  }
})

async function mapped(mapper: Background): Promise<Mapped> {
  const output = await mapper.printed('"address"', 60_000 * timeFactor)
  return JSON.parse(output.trim().split('\n').at(-1)!) as Mapped
}

/** miniupnpd renews a mapping by deleting and adding it, and here that happens twice a second. */
function soon(check: () => Promise<void>): Promise<void> {
  return vi.waitFor(check, { timeout: 60_000 * timeFactor })
}
