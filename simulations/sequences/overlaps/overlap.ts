import { existsSync, rmSync } from 'node:fs'
import { storeDirectory } from '../../../src/core/model/volumes.ts'
import { demand, unknown } from '../beliefs.ts'
import { otherThan, switchOff, untilMissed } from '../operations/arrange.ts'
import type { Owner } from '../owner.ts'
import { lastBackup } from '../promises.ts'
import { fullPaths } from '../sandbox/files.ts'
import { sleep } from '../sandbox/time.ts'
import type { Overlap } from '../sequence.ts'
import { type Output, runCommand } from '../site/laptop.ts'
import type { Machine } from '../site/machine.ts'
import type { Site } from '../site/site.ts'
import { type Cast, prepare, signed, type Typed } from './commands.ts'
import { pairText } from './pairs.ts'
import { acceptLastBackup, checkNothingErased, checkProtected, haveLastWrite } from './truth.ts'

const dayMs = 86_400_000
const fullMs = 15_000
/** After this, the owner interrupts a command that still waits. */
const patienceMs = 90_000

/** Starts one command in a phase of another. Either may fail, but no data may be lost, old, or wrongly called protected. */
export async function playOverlap(owner: Owner, overlap: Overlap): Promise<void> {
  const { site } = owner
  const { first, phase, second, choices = {} } = overlap
  owner.step = { choices }
  const cast = await openShop(owner, overlap)
  const { keeper, spare, away } = cast
  const later = await prepare(
    owner,
    second,
    second === 'volume move' ? { ...cast, away: owner.pick([keeper, spare]) } : cast,
    overlap,
  )
  const earlier = await prepare(owner, first, cast, overlap)
  if (first === 'recover') await loseAllBut(owner, keeper)
  setClock(owner, owner.pick(site.running), owner.choose('days', [0, 2, -2]))
  const reached = untilPhase(owner, phase)
  const running = [type(owner, earlier)]
  if (phase === 'undo') {
    while (site.shop!.phase !== 'stop') await sleep(200)
    running.push(type(owner, { ...earlier, line: `${earlier.line} --cancel` }))
  }
  demand(await reached, 'reached', `${first} never came to the phase ${phase}`)
  site.tell(`# ${pairText(overlap)}`)
  const others = { none: [], source: [away === keeper ? spare : keeper], target: [away], all: site.running }
  fill(
    site,
    others[owner.choose('full', ['none', 'none', 'none', 'source', 'target', 'all'])],
    owner.choose('isShareFull', [false, false, true]),
  )
  void sleep(fullMs).then(() => fullPaths.clear())
  const up = site.running.filter(({ hasBooted }) => hasBooted)
  const outcome = type(owner, { ...later, on: up.includes(later.on) ? later.on : up[0]! })
  await checkProtected(site, keeper)
  if ((await outcome).exit === 0) site.tell('# the second command succeeds')
  await Promise.all(running)
  await checkProtected(site, keeper)
  fullPaths.clear()
  await comeToRest(owner, cast)
  await useLastBackup(owner, cast)
}

/** Shows which backup counts as the last after all that. */
async function useLastBackup(owner: Owner, cast: Cast): Promise<void> {
  const [{ site }, { keeper, spare }] = [owner, cast]
  const ending = owner.choose('ending', ['none', 'restore', 'death'])
  if (ending === 'none') return
  for (const machine of site.running) setClock(owner, machine, 0)
  // After a restore of etcd, the servers rejoin one by one.
  const keepsQuorum = site.machines.length === 2 || site.machines.every(({ etcd }) => etcd)
  if (ending === 'death' && keepsQuorum && site.shop!.running?.on === spare) {
    switchOff(owner, spare)
    await untilMissed(owner, keeper, [spare])
  } else await type(owner, { line: `volume restore shop/db shop/log --yes ${signed}`, on: keeper })
  await comeToRest(owner, cast)
}

/** Only one node is left, with a backup of etcd that knows the volumes. */
async function loseAllBut(owner: Owner, keeper: Machine): Promise<void> {
  await owner.must('backup last.age', keeper)
  await owner.until(() =>
    demand(
      keeper.isServer || lastBackup([keeper], owner.beliefs.history)?.manifest.revision === 1,
      'backed up',
      'the worker has no backup',
    ),
  )
  const lost = owner.nodes.filter((one) => one !== keeper)
  switchOff(owner, ...lost)
  await untilMissed(owner, keeper, lost)
  acceptLastBackup(owner.site, [keeper])
}

/** The pod runs, and has two backups whose dates may be in the wrong order. */
async function openShop(owner: Owner, overlap: Overlap): Promise<Cast> {
  const { first, second } = overlap
  const { site } = owner
  const server = owner.pick(owner.nodes.filter(({ isServer }) => isServer))
  const other = owner.nodes.find(({ isServer }) => !isServer) ?? otherThan(owner, server)
  const [keeper, spare] = first === 'recover' ? [other, server] : [server, other]
  const isOnSpare =
    /^(leave|reset|recover)/.test(first) || owner.choose('home', ['spare', 'keeper']) === 'spare'
  const [home, away] = isOnSpare ? [spare, keeper] : [keeper, spare]
  site.shop!.stepMs = 200
  void site.shop!.run(home)
  site.k3s.write(server.index)
  await sleep(1_000)
  await server.get('GET /v1/volumes')
  const clock = owner.choose('clock', ['right', 'was ahead', 'is behind'])
  for (const days of { right: [0], 'was ahead': [2, 0], 'is behind': [0, -2] }[clock]) {
    setClock(owner, home, days)
    await owner.must('volume backup', home)
    if (days <= 0 || !owner.choose('losesRepositories', [false, false, true])) continue
    site.tell(`${home.name} loses its repositories, and reboots`)
    rmSync(home.path(storeDirectory), { recursive: true })
    await home.boot()
    await owner.expect([{ objects: unknown }])
  }
  setClock(owner, home, 0)
  const cast = { keeper, spare, away }
  if (second === 'volume discard' && first !== 'reset') {
    await sleep(1_000)
    await type(owner, await prepare(owner, 'volume restore', cast, overlap))
    await comeToRest(owner, cast)
    // Without it, the discard would be refused whatever it meets.
    await owner.must('volume backup', keeper)
  }
  return cast
}

function setClock({ site }: Owner, machine: Machine, days: number): void {
  if (machine.clockErrorMs !== days * dayMs) site.tell(`the clock of ${machine.name} is off by ${days} days`)
  machine.clockErrorMs = days * dayMs
}

function fill(site: Site, machines: readonly Machine[], isShareFull: boolean): void {
  for (const machine of machines) fullPaths.add(machine.path('/var/lib/rancher'))
  for (const machine of isShareFull ? site.machines : []) fullPaths.add(machine.path('/mnt/share'))
  if (fullPaths.size > 0) site.tell(`no space is left in ${[...fullPaths].join(', ')}`)
}

async function type({ site }: Owner, { line, on }: Typed): Promise<Output> {
  if (line.startsWith('volume restore')) acceptLastBackup(site, site.trusted)
  if (line.startsWith('volume discard')) site.shop!.discarded.add('db')
  const output = await runCommand(site, on, line, undefined, patienceMs)
  demand(!output.stderr.includes('ERR_INTERNAL'), 'no crash', output.stderr)
  checkNothingErased(site)
  return output
}

function isIn(site: Site, phase: string, step: string): boolean {
  const { shop, running } = site
  if (phase === 'ordered') return running.some(isResetOrdered)
  if (phase === 'rebooting') return running.some((one) => one.isOnTrial && !one.hasBooted)
  if (phase === 'on trial')
    return running.some(({ isOnTrial, slots }) => isOnTrial && slots.running === slots.next)
  return phase === step || phase === shop!.phase
}

function isResetOrdered(machine: Machine): boolean {
  return existsSync(machine.path('/config/reset.json'))
}

/** Resolves as the phase begins. Its step is then slow, so that the second command gets to act within it. */
async function untilPhase(owner: Owner, phase: string): Promise<boolean> {
  const { site } = owner
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const slowMs = owner.choose('slowMs', [300, 3_000, 6_000])
  const look = async (step = ''): Promise<void> => {
    if (site.shop!.during !== look || !isIn(site, phase, step)) return
    site.shop!.during = undefined
    resolve(true)
    await sleep(slowMs)
  }
  site.shop!.during = look
  const poll = setInterval(() => void (/^(ordered|rebooting|on trial)$/.test(phase) && look()), 100)
  void sleep(patienceMs).then(() => resolve(false))
  return promise.finally(() => clearInterval(poll))
}

/** Reboots into an ordered reset, and follows the manual until the pod runs. */
async function comeToRest(owner: Owner, { keeper, spare }: Cast): Promise<void> {
  const { site } = owner
  const shop = site.shop!
  for (const machine of site.running.filter(isResetOrdered)) {
    site.tell(`${machine.name} reboots into its reset`)
    await machine.boot()
    checkNothingErased(site)
  }
  let attempts = 0
  await owner.until(async () => {
    const { items } = await keeper.get('GET /v1/plan')
    if (spare.isOn && !(site.trusted.includes(spare) && items.some(({ nodeId }) => nodeId === spare.id)))
      switchOff(owner, spare)
    if (!items.some(({ name }) => name === spare.name)) shop.deleteNode(spare)
    if (!haveLastWrite(site, site.running)) acceptLastBackup(site, site.running)
    demand(site.clusterCount === 1 && shop.phase === 'done', 'finishes', 'a move has not ended')
    demand(!site.running.some(({ isOnTrial }) => isOnTrial), 'finishes', 'a reboot has not ended')
    if (!shop.running && ++attempts % 4 === 0) {
      // Naming a volume that is back already would ask to move it on.
      const volumes = (await keeper.get('GET /v1/volumes')).items
      const isBack = (name: string): boolean =>
        volumes.some(({ claim, state }) => claim === name && state === 'available')
      const all = ['shop/db', 'shop/log']
      const named = all.every(isBack) ? all : all.filter((name) => !isBack(name))
      const line = `volume move ${named.join(' ')} --yes ${signed}`
      const advice = /--from-node 12D\w+/.exec((await type(owner, { line, on: keeper })).stderr)
      if (advice) await type(owner, { line: `${line} ${advice[0]}`, on: keeper })
    }
    demand(shop.running !== undefined, 'way out', 'the pod does not run')
  })
  shop.accepted = undefined
  checkNothingErased(site)
  await checkProtected(site, owner.pick(site.running))
}
