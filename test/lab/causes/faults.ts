import { expect } from 'vitest'
import { address4Of } from '../../../src/lab/addresses.ts'
import { switchOf } from '../../../src/lab/hosts.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { runInside } from '../../../src/lab/namespaces.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { pathOn, setOffset } from '../support/faked-clocks.ts'

/** How `muster why` blames each cause. A line that matches one which the fault does not list is false. */
export const causes = {
  // From afar, a machine without power looks like one without a cable, so one sentence names both.
  'power or path': /powered on, then check (the )?cables/,
  'own cable': /^PeersFound: No network link is up/,
  'own switch port': /check it first: cable, switch port|Check this machine's cable/,
  agent: /refuses connections|still answers on the overlay|accepts connections, but they stall/,
  firewall: /UDP is being dropped|check the firewalls between|allow UDP port/,
  'shared address': /same address/,
  token: /different (network )?token|old token/,
  disk: /StateWritable|K3sDiskSpace|repair the disk/,
  clock: /ClockAgreed|machine's clock is/,
} as const

export type Cause = keyof typeof causes

export interface Roles {
  readonly lab: Lab
  readonly servers: readonly [string, string, string]
  readonly worker: string
  /** Runs a muster command in the site folder, and returns all its output. */
  readonly inFolder: (words: string) => Promise<string>
}

export interface Fault {
  readonly name: string
  /** The host that it hits. */
  readonly victim: (roles: Roles) => string
  readonly inject: (roles: Roles, victim: string) => Promise<unknown>
  readonly repair: (roles: Roles, victim: string) => Promise<unknown>
  /** What `why` must come to say in the site folder, and on the victim if its agent runs. */
  readonly inFolder: Cause
  readonly onVictim?: Cause
  /** What a node may say too, because it is all that it can know. */
  readonly tolerated?: readonly Cause[]
}

async function shell(lab: Lab, host: string, script: string): Promise<void> {
  const { code, stderr } = await lab.exec(host, ['sh', '-ec', script])
  if (code !== 0) throw new Error(`${script} on ${host}: ${stderr}`)
}

function renumber(lab: Lab, host: string, from: string, to: string): Promise<void> {
  const [old, next] = [from, to].map((name) => `${address4Of(hostOf(lab.state, name).index)}/24 dev eth0`)
  const script = `route=$(ip route show default); ip address del ${old}; ip address add ${next}; ip route replace $route`
  return shell(lab, host, script)
}

/** The cable goes first. Otherwise the host's kernel would outlive its agent, and refuse connections. */
export async function cutPower(lab: Lab, host: string): Promise<void> {
  await lab.unplug(host)
  await lab.cutPower(host)
}

const worker = (roles: Roles): string => roles.worker
const lastServer = ({ servers }: Roles): string => servers[2]
const start = ({ lab }: Roles, host: string): Promise<void> => lab.start(host)

export const faults: readonly Fault[] = [
  {
    name: 'a server loses power',
    victim: lastServer,
    inject: ({ lab }, host) => cutPower(lab, host),
    repair: start,
    inFolder: 'power or path',
  },
  {
    name: "a worker's agent dies",
    victim: worker,
    inject: ({ lab }, host) => lab.kill(host),
    repair: start,
    inFolder: 'agent',
  },
  {
    name: "a worker's cable is pulled",
    victim: worker,
    inject: ({ lab }, host) => lab.unplug(host),
    repair: ({ lab }, host) =>
      runInside(switchOf(lab.state), ['ip', 'link', 'set', `port${hostOf(lab.state, host).index}`, 'up']),
    inFolder: 'power or path',
    onVictim: 'own cable',
    tolerated: ['own switch port'],
  },
  {
    name: "a switch stops forwarding a server's frames",
    victim: lastServer,
    inject: ({ lab }, host) => {
      const right = lab.hosts.map(({ name }) => name).filter((name) => name !== host)
      return lab.partition({ left: [host], right, direction: 'both' })
    },
    repair: ({ lab }) => lab.heal(),
    inFolder: 'power or path',
    onVictim: 'own switch port',
  },
  {
    name: "a worker gets a server's address",
    victim: worker,
    inject: ({ lab, servers }, host) => renumber(lab, host, host, servers[2]),
    repair: ({ lab, servers }, host) => renumber(lab, host, servers[2], host),
    inFolder: 'shared address',
    onVictim: 'shared address',
    // Until the worker's new address has reached it.
    tolerated: ['power or path'],
  },
  {
    name: "a server's disk turns read-only",
    victim: lastServer,
    inject: async ({ lab, inFolder }, host) => {
      const state = pathOn(lab, host, 'var/lib/muster')
      await shell(lab, host, `mount --bind ${state} ${state}; mount -o remount,bind,ro ${state}`)
      await expect
        .poll(() => inFolder('why'), { timeout: 60_000 * timeFactor, interval: 5_000 })
        .toMatch(causes.disk)
      // With a plan to save, it also stalls.
      await inFolder('spec set timers.dead_after=6m')
    },
    repair: ({ lab }, host) => shell(lab, host, `umount -l ${pathOn(lab, host, 'var/lib/muster')}`),
    inFolder: 'disk',
    onVictim: 'disk',
    // By the other nodes, which ask it only for a command in the folder.
    tolerated: ['power or path', 'agent'],
  },
  {
    name: "a worker's clock jumps by an hour",
    victim: worker,
    inject: async ({ lab }, host) => setOffset(lab, host, 3_600),
    repair: async ({ lab }, host) => setOffset(lab, host, 0),
    inFolder: 'clock',
    onVictim: 'clock',
  },
]
