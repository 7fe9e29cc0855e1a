import type { Machine } from '../world/machine.ts'
import type { TrialOutcome, TrialTime } from './outcome.ts'
import { notMade, waitUntil } from './outcome.ts'
import type { TrialSite } from './site.ts'

/** All machines restart their k3s within this time, one after the other. */
const restartedWithinMs = 300_000
/** One server restarts at a time, or two if the record of one was late (docs/internals/decisions/0009). */
const serversDownMax = 2

/** A server that has started again says within this time that it has halted. */
const haltsWithinMs = 30_000

/**
 * L3: the operator orders other flags of k3s. All machines must come to use them while the API stays available, even if
 * one machine or its agent ends just before its k3s restarts. Where etcd can miss two servers, one may have halted
 * before: the others do not wait for it.
 */
export function flagsChange(site: TrialSite, time: TrialTime): TrialOutcome {
  const { plan, servers, spares, world } = site
  const [asked] = servers
  if (plan === undefined || asked === undefined) return notMade
  const canMissTwo = servers.length >= 5
  const halted = canMissTwo && time.random.unit() < 0.5 ? servers.at(-1) : undefined
  if (halted !== undefined && !hasHalted(site, time, halted)) return notMade
  const others = [...servers, ...spares].filter((machine) => machine !== halted)
  const { spec, operatorSerial } = plan.body
  const k3s = {
    ...spec.k3s,
    serverArgs: { ...spec.k3s.serverArgs, debug: ['true'] },
    agentArgs: { ...spec.k3s.agentArgs, debug: ['true'] },
  }
  world.operator.orderSpec(asked, { serial: operatorSerial + 1, spec: { ...spec, k3s } })
  // The first step of a machine writes the new files, the second restarts k3s with them.
  const [unlucky] = time.random.sample(others, 1)
  unlucky?.setTrap({ effect: 'k3s', after: false, count: 2, downMs: 5_000 })
  const runsWithThem = ({ index, core }: Machine): boolean =>
    /^debug:/m.test(world.k3s.placeOf(index).readConfig) && core?.view().own.phase === 'k3s-ready'
  let down: readonly Machine[] = []
  const isOver = (): boolean => {
    down = servers.filter((server) => server !== halted && !world.k3s.serves(server.index))
    return down.length > serversDownMax || others.every(runsWithThem)
  }
  const isInTime = waitUntil(time, restartedWithinMs, isOver)
  const broken = (text: string): TrialOutcome => ({ kind: 'broken', invariant: 'L3', text })
  if (down.length > serversDownMax)
    return broken(`${down.length} of ${servers.length} servers restart at once for new flags`)
  if (isInTime && halted !== undefined) return { kind: 'well', seen: 'new flags beside a halted server' }
  if (isInTime) return { kind: 'well', seen: 'new flags everywhere' }
  const late = others.filter((machine) => !runsWithThem(machine))
  return broken(
    `new flags are not everywhere after ${restartedWithinMs / 1_000} s: ${late.length} machines lack them`,
  )
}

/** This server loses its k3s binary and its power. When it comes back, it waits for a person. */
function hasHalted({ world }: TrialSite, time: TrialTime, server: Machine): boolean {
  world.ail(server, 'k3s missing')
  world.powerOff(server, 'trial: a server loses its k3s binary', 5_000)
  return waitUntil(time, haltsWithinMs, () => server.isOn && server.core?.view().own.phase === 'stopped')
}
