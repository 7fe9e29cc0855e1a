import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Background } from '../../src/lab/background.ts'
import { switchOn } from '../../src/lab/hosts.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { until } from '../../test/support/site.ts'
import { run } from './tunnels.ts'

/** An overlay in which h1 and h2 run and relay, and h3 and h4 are ready to be started. */
export interface NatContestant {
  readonly name: string
  /** h4's address in it. */
  readonly address: string
  start(host: string): Promise<void>
  /** When the running program was up, in seconds since 1970; without this, its start counts. */
  upAt?(host: string): number
  kill(host: string): Promise<void>
  stopAll(): Promise<void>
}

/** The lab's own agents. h3 and h4 start as after a power cut, with new overlay keys. */
export async function musterBehindNat(lab: Lab): Promise<NatContestant> {
  const said = await until(lab, 'every host has an address', 120, (all) =>
    lab.hosts.every(({ name }) => Boolean(all.get(name)?.assignment)),
  )
  for (const host of ['h3', 'h4']) await lab.cutPower(host)
  // The hosts must be on for the counters and the ping.
  for (const host of ['h3', 'h4']) await switchOn(lab.name, host)
  return {
    name: 'muster',
    address: said.get('h4')!.assignment!.address4,
    start: (host) => lab.start(host),
    upAt: (host) => {
      const line = lab
        .log(host)
        .split('\n')
        .findLast((each) => each.includes('"reason":"Started"'))
      return Date.parse((JSON.parse(line!) as { time: string }).time) / 1_000
    },
    kill: (host) => lab.kill(host),
    stopAll: async () => void (await Promise.all(lab.hosts.map(({ name }) => lab.kill(name)))),
  }
}

/** nebula, with h1 and h2 as lighthouses and relays. */
export async function nebulaBehindNat(lab: Lab): Promise<NatContestant> {
  const at = (name: string): string => join(lab.state.directory, `nebula-${name}`)
  const addressOf = (host: string): string => `10.145.0.${host.slice(1)}`
  const reachable = ['h1', 'h2']
  run('nebula-cert', 'ca', '-name', 'bench', '-out-crt', at('ca.crt'), '-out-key', at('ca.key'))
  for (const { name } of lab.hosts) {
    const pki = { ca: at('ca.crt'), cert: at(`${name}.crt`), key: at(`${name}.key`) }
    const files = ['-ca-crt', pki.ca, '-ca-key', at('ca.key'), '-out-crt', pki.cert, '-out-key', pki.key]
    run('nebula-cert', 'sign', ...files, '-name', name, '-ip', `${addressOf(name)}/16`)
    const isReachable = reachable.includes(name)
    const others = isReachable ? [] : reachable
    const any = [{ port: 'any', proto: 'any', host: 'any' }]
    const config = {
      pki,
      static_host_map: Object.fromEntries(
        others.map((host) => [addressOf(host), [`${lab.locate(host).publicAddress}:4242`]]),
      ),
      lighthouse: { am_lighthouse: isReachable, hosts: others.map(addressOf) },
      relay: { am_relay: isReachable, use_relays: !isReachable, relays: others.map(addressOf) },
      punchy: { punch: true, respond: true },
      listen: { host: '0.0.0.0', port: 4_242 },
      tun: { dev: 'nebula0' },
      firewall: { outbound: any, inbound: any },
    }
    // JSON is YAML.
    writeFileSync(at(`${name}.yml`), JSON.stringify(config))
  }
  const running = new Map<string, Background>()
  const start = async (host: string): Promise<void> =>
    void running.set(host, await lab.spawn(host, ['nebula', '-config', at(`${host}.yml`)]))
  for (const host of reachable) await start(host)
  await sleep(1_000)
  return {
    name: 'nebula',
    address: addressOf('h4'),
    start,
    kill: async (host) => running.get(host)?.stop('SIGKILL'),
    stopAll: async () => void (await Promise.all([...running.values()].map((one) => one.stop('SIGKILL')))),
  }
}
