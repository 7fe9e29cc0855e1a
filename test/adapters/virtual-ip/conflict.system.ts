// Proves with the kernel's own ARP, neighbour discovery and nftables that a server notices another device at the address
// of the API, and never hears another VRRP group with its id.
import { spawnSync } from 'node:child_process'
import * as os from 'node:os'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { findOtherDevice } from '../../../src/adapters/virtual-ip/conflict.ts'
import { filterOtherGroups, removeVrrpFilter } from '../../../src/adapters/virtual-ip/vrrp-filter.ts'
import type { RunProgram } from '../../../src/core/ports.ts'
import { canNetns, createNetLab, type NetLab } from '../../support/netns.ts'
import { timeFactor } from '../../support/time-factor.ts'

vi.mock('node:os', async (original) => ({ ...(await original<typeof os>()), networkInterfaces: vi.fn() }))

let lab: NetLab
const exec: RunProgram = async (argv, { input = '' } = {}) => {
  const { status, stdout, stderr } = spawnSync('ip', ['netns', 'exec', lab.host(0).name, ...argv], {
    encoding: 'utf8',
    input,
  })
  return { exitCode: status ?? 1, stdout, stderr }
}

describe.skipIf(!canNetns)(
  `a server on a link with others${canNetns ? '' : ' (NOT RUN: needs root)'}`,
  () => {
    let otherMac = ''
    beforeAll(async () => {
      lab = await createNetLab(
        'conflict',
        [1, 2].map((n) => ({ ipv4: `192.0.2.${n}/24`, ipv6: `fd77::${n}/64` })),
      )
      for (const address of ['192.0.2.10', '192.0.2.11', '192.0.2.12', '198.51.100.10'])
        lab.host(1).ip('addr', 'add', `${address}/32`, 'dev', 'eth0')
      lab.host(1).ip('addr', 'add', 'fd77::10/128', 'dev', 'eth0', 'nodad')
      lab.host(0).ip('addr', 'add', '192.0.2.11/32', 'dev', 'eth0')
      otherMac = /link\/ether (\S+)/.exec(lab.host(1).ip('link', 'show', 'eth0'))![1]!
      const { stdout } = await exec([process.execPath, '-p', 'JSON.stringify(os.networkInterfaces())'])
      vi.mocked(os.networkInterfaces).mockReturnValue(JSON.parse(stdout))
    })
    afterAll(() => lab.close())

    const find = (
      address: string,
      servers: readonly string[] = [],
      isOurApi = false,
    ): Promise<string | undefined> =>
      findOtherDevice({ exec, answersAt: async () => isOurApi }, { address, device: 'eth0', servers })

    it('finds a device that has the address, also in another network and while the server holds it', async () => {
      for (const address of ['192.0.2.10', 'fd77::10', '198.51.100.10'])
        expect(await find(address), address).toBe(otherMac)
      expect(await find('192.0.2.11', [], true)).toBe(otherMac)
    })

    it('recognises another server by its MAC address or its certificate', async () => {
      lab.host(0).ip('neigh', 'flush', 'dev', 'eth0')
      expect(await find('192.0.2.10', ['192.0.2.2'])).toBeUndefined()
      expect(await find('192.0.2.10', [], true)).toBeUndefined()
    })

    it('finds the address free as soon as the device has given it up', async () => {
      expect(await find('192.0.2.12')).toBe(otherMac)
      lab.host(1).ip('addr', 'del', '192.0.2.12/32', 'dev', 'eth0')
      expect(await find('192.0.2.12')).toBeUndefined()
    })

    const hasKeepalived = spawnSync('keepalived', ['--version']).status === 0
    it.skipIf(!hasKeepalived)(
      'drops and names the advertisements of another group with its id (needs keepalived)',
      async () => {
        const instance = (name: string, address: string): string =>
          `vrrp_instance ${name} {\ninterface eth0\nvirtual_router_id 7\nadvert_int 0.1\nvirtual_ipaddress {\n${address}\n}\n}\n`
        const config = `global_defs {\nvrrp_version 3\n}\n${instance('a', '192.0.2.20')}${instance('b', 'fd77::20')}`
        const start =
          'mount -t tmpfs none /run; printf %s "$1" >/run/conf; exec keepalived -n -P -G -f /run/conf'
        lab.host(1).spawn('unshare', ['--pid', '--fork', '--kill-child', 'sh', '-c', start, 'sh', config])
        for (const group of ['224.0.0.18', 'ff02::12'])
          lab.host(0).ip('addr', 'add', group, 'dev', 'eth0', 'autojoin')
        /** How many advertisements pass the filter in half a second. */
        const heard = async (family: string): Promise<number> => {
          const chain = `chain c { type filter hook input priority 0; meta nfproto ${family} meta l4proto 112 counter; }`
          await exec(['nft', '-f', '-'], {
            input: `add table inet t\ndelete table inet t\ntable inet t { ${chain}\n}\n`,
          })
          await new Promise((resolve) => setTimeout(resolve, 500))
          return Number(/packets (\d+)/.exec((await exec(['nft', 'list', 'table', 'inet', 't'])).stdout)![1])
        }
        for (const [family, theirs, ours, sender] of [
          ['ipv4', '192.0.2.20', '192.0.2.21', /^192\.0\.2\.2$/],
          ['ipv6', 'fd77::20', 'fd77::21', /^fe80::/],
        ] as const) {
          const filter = (address: string, vrrpId = 7): Promise<readonly string[]> =>
            filterOtherGroups(exec, { address, device: 'eth0', vrrpId })
          for (const harmless of [() => filter(theirs), () => filter(ours, 8)]) {
            await harmless()
            await vi.waitFor(async () => expect(await heard(family)).toBeGreaterThan(0), 10_000 * timeFactor)
            expect(await harmless()).toEqual([])
          }
          await filter(ours)
          expect(await heard(family)).toBe(0)
          await vi.waitFor(
            async () => expect(await filter(ours)).toEqual([expect.stringMatching(sender)]),
            10_000 * timeFactor,
          )
          await removeVrrpFilter(exec)
        }
      },
    )
  },
)
