import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs'
import { storeDirectory } from '../../../src/core/model/volumes.ts'
import { demand, minus } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { fullPaths } from '../sandbox/files.ts'
import { Process, sleep } from '../sandbox/time.ts'
import type { Machine } from '../site/machine.ts'
import { claimsPath } from '../site/shop.ts'
import { apps } from './apps.ts'
import { dispensable, idsOf, nodeThat, otherThan, serversOf, switchOff, untilMissed } from './arrange.ts'
import type { OperationName } from './names.ts'
import { nodes } from './nodes.ts'
import { settings } from './settings.ts'

/** Waits until no move is under way, and the pod runs. Returns its node. The shop itself checks the data. */
export function shopRuns(owner: Owner): Promise<Machine> {
  const shop = owner.site.shop!
  return owner.until(() => {
    const objects = JSON.stringify(shop.objects)
    demand(
      !/phase\\":\\"(?!done)|"Retain"|deletionTimestamp/.test(objects),
      'finishes',
      'a move has not ended',
    )
    demand(shop.running !== undefined, 'data', 'the pod does not run')
    return owner.site.machines.find((machine) => machine === shop.running?.on)!
  })
}

/** Takes a backup, after which the owner accepts the loss of later writes. */
export async function acceptLoss(owner: Owner): Promise<string> {
  const shop = owner.site.shop!
  const before = shop.last
  const output = await owner.must('volume backup', await shopRuns(owner))
  shop.accepted = [before, Infinity]
  return /shop\/db +(\d\S+Z)/.exec(output)![1]!
}

/** These may take away the volumes' machine without a move. */
const losesMachine: readonly OperationName[] = ['remove', 'ban', 'unblock', 'rekey', 'server is replaced']

/** After any operation, the pod runs with its data. If its machine is gone, the owner follows the manual. */
export async function keepingData(
  owner: Owner,
  name: OperationName,
  operation: (owner: Owner) => Promise<unknown>,
): Promise<void> {
  const shop = owner.site.shop!
  const { cut, full, isRepeated } = owner.step
  // A node leaves even if no disk has room for its volumes.
  const mayStrand = losesMachine.includes(name) || (/^(leave$|reset)/.test(name) && full !== undefined)
  if (mayStrand) await acceptLoss(owner)
  const since = owner.site.story.length
  await operation(owner)
  // No node confirms data that has had no backup yet, so only the owner can vouch for it.
  const asksOwner = owner.site.story
    .slice(since)
    .some((line) => /warning: .*no other node confirms/.test(line))
  const mayNeedHelp = /^(restore|recover)/.test(name) && (Boolean(cut ?? full ?? isRepeated) || asksOwner)
  for (const { claim } of mayStrand || mayNeedHelp ? shop.volumes : []) {
    const { node, path } = shop.volumes.find((volume) => volume.claim === claim)!
    if (!owner.nodes.some((each) => each.name === node && existsSync(each.path(path))))
      await bringBack(owner, claim)
  }
  await shopRuns(owner)
  shop.accepted = undefined
}

async function bringBack(owner: Owner, claim: string): Promise<void> {
  const [line, on] = [`volume move ${claim} --yes ${owner.signed}`, owner.pick(owner.nodes)]
  const { exit, stderr } = await owner.suffer(line, on, {})
  if (exit === 0) return
  const advice = /--from-node 12D\w+/.exec(stderr)?.[0]
  demand(advice !== undefined, 'way out', stderr)
  await owner.must(`${line} ${advice}`, on)
}

async function elsewhere(owner: Owner): Promise<Machine> {
  const home = await shopRuns(owner)
  return nodeThat(owner, (node) => node !== home)
}

function moving(owner: Owner, to?: Machine): string {
  return `volume move shop/db ${to ? `--to ${to.name}` : ''} --yes ${owner.signed}`
}

/** Runs a command with this step's mishaps, and again if it fails. */
async function insist(owner: Owner, line: string): Promise<void> {
  const { exit } = await owner.suffer(line, owner.pick(owner.nodes), owner.step)
  if (exit === 0) return
  await sleep(30_000)
  await owner.must(line, owner.pick(owner.nodes))
}

async function refused(owner: Owner, line: string, reason: RegExp): Promise<void> {
  const { exit, stderr } = await owner.suffer(line, owner.pick(owner.nodes), {})
  demand(exit !== 0 && reason.test(stderr), 'exit code', `expected ${reason}: ${stderr}`)
}

async function setAside(owner: Owner): Promise<readonly string[]> {
  const { items } = await owner.pick(owner.nodes).get('GET /v1/volumes')
  return items.flatMap(({ state, claim, node }) => (state === 'set-aside' && claim === 'shop/db' ? node : []))
}

/** Runs `action` as the owner, at this step of the next move. */
function atStep(owner: Owner, step: number, action: () => unknown): { hasFired: boolean } {
  const [trap, process] = [{ hasFired: false }, Process.current]
  let count = 0
  owner.site.shop!.onStep = () => {
    if (++count !== step) return
    trap.hasFired = true
    process.after(0, () => void action())
  }
  return trap
}

/** What may come between the steps of a move, and leaves the data as it is. */
const meanwhile = {
  upgrade: (owner: Owner) => settings.upgrade(owner),
  'config apply': (owner: Owner) => settings['config apply'](owner),
  'app apply': (owner: Owner) => apps['app apply'](owner),
  backup: (owner: Owner) => owner.suffer('volume backup', owner.pick(owner.nodes), {}),
  verify: (owner: Owner) => owner.suffer('volume verify', owner.pick(owner.nodes), {}),
  discard: (owner: Owner) =>
    owner.suffer(`volume discard shop/db --yes ${owner.signed}`, owner.pick(owner.nodes), {}),
}

export const volumes = {
  async 'volume move, with another command'(owner: Owner) {
    const [shop, to, process] = [owner.site.shop!, await elsewhere(owner), Process.current]
    const phase = owner.choose('phase', ['copy', 'stop', 'commit'])
    const other = owner.choose('other', Object.keys(meanwhile) as (keyof typeof meanwhile)[])
    await owner.expect([{}])
    const reached = Promise.withResolvers<void>()
    shop.onStep = () => void (shop.phase === phase && process.after(0, reached.resolve))
    shop.stepMs = 8_000
    const moved = owner.suffer(moving(owner, to), to, {})
    await Promise.race([reached.promise, moved])
    shop.onStep = () => undefined
    await Promise.all([meanwhile[other](owner), moved.then(() => (shop.stepMs = 500))])
    demand(
      (await shopRuns(owner)) === to || owner.step.full !== undefined || owner.step.losesPower === true,
      'data',
      'the volume has not moved',
    )
  },

  async 'volume restore, after a wrong clock'(owner: Owner) {
    const home = await shopRuns(owner)
    for (const days of owner.choose('clock', ['was ahead', 'is behind']) === 'was ahead' ? [2, 0] : [0, -2]) {
      home.clockErrorMs = days * 86_400_000
      await acceptLoss(owner)
      home.clockErrorMs = 0
      await sleep(2_000)
    }
    await insist(owner, `volume restore shop/db shop/log --yes ${owner.signed}`)
  },

  async 'volume verify'(owner: Owner) {
    const output = await owner.must('volume backup shop/db -o wide', await shopRuns(owner))
    const [pack = ''] = globSync(
      `share/volumes/shop_db/${/shop\/db .* ([0-9a-f]{32}) /.exec(output)![1]}/data/*/*`,
    ).toSorted()
    const intact = readFileSync(pack, 'utf8')
    writeFileSync(pack, 'x')
    await insist(owner, 'volume verify shop/db')
    demand(readFileSync(pack, 'utf8') === intact, 'backed up', 'the off-site copy is not repaired')
  },

  async 'reset, with a volume'(owner: Owner) {
    const on = await nodeThat(owner, ({ isServer }) => !isServer)
    await owner.must(moving(owner, on), on)
    await shopRuns(owner)
    await nodes.reset(owner, on)
  },

  'volume backup': (owner: Owner) => insist(owner, 'volume backup shop/db'),

  async 'volume move'(owner: Owner) {
    const to = await elsewhere(owner)
    await insist(owner, moving(owner, to))
    demand((await shopRuns(owner)) === to, 'data', 'the volume has not moved')
  },

  async 'volume move, from a dead node'(owner: Owner) {
    const dead = await dispensable(owner)
    await owner.must(moving(owner, dead), dead)
    await acceptLoss(owner)
    const before = (await setAside(owner)).length
    switchOff(owner, dead)
    for (const node of owner.nodes) await untilMissed(owner, node, [dead])
    await owner.until(async () =>
      demand(
        JSON.stringify(await owner.nodes[0]!.get('GET /v1/why')).includes('muster volume move shop/'),
        'way out',
        '`why` names no move',
      ),
    )
    await refused(owner, moving(owner).replace('--yes', ''), /Make sure that it is off/)
    await insist(owner, moving(owner, owner.pick(owner.nodes)))
    await shopRuns(owner)
    await dead.boot()
    await owner.until(async () =>
      demand((await setAside(owner)).length > before, 'data', 'the old copy is not set aside'),
    )
    await owner.suffer('volume backup', await shopRuns(owner), {})
    await refused(owner, `volume discard shop/db --yes ${owner.signed}`, /writes that the current data lacks/)
    await owner.expect([{}])
  },

  async 'volume restore'(owner: Owner) {
    const shop = owner.site.shop!
    const at = await acceptLoss(owner)
    const [from, to] = [shop.accepted![0], shop.last]
    await sleep(2_000)
    await acceptLoss(owner)
    shop.accepted = [from, to]
    await insist(owner, `volume restore shop/db shop/log --at ${at} --yes ${owner.signed}`)
    const on = await shopRuns(owner)
    demand(shop.rewoundTo >= from && shop.rewoundTo <= to, 'data', 'the volume is not rewound')
    demand((await setAside(owner)).includes(on.name), 'way back', 'what the restore replaced is gone')
  },

  async 'volume restore, to a new claim'(owner: Owner) {
    const shop = owner.site.shop!
    const [name, before] = [`copy${owner.next()}`, shop.last]
    await owner.must('volume backup', owner.pick(owner.nodes))
    await owner.must(`volume restore db --to-claim ${name} ${owner.signed}`, owner.pick(owner.nodes))
    const { node, path } = shop.volumes.find(({ claim }) => claim === `shop/${name}`)!
    demand(Number(readFileSync(`${node}${path}/rows`, 'utf8')) >= before, 'data', 'the new claim lacks rows')
    await refused(owner, `volume restore db --to-claim ${name} ${owner.signed}`, /exists/)
  },

  async 'volume restore, of deleted claims'(owner: Owner) {
    const [shop, home] = [owner.site.shop!, await shopRuns(owner)]
    const { settings: before, volumes: old } = shop
    await owner.must('volume backup', home)
    await sleep(2_000)
    owner.site.tell('the claims are deleted')
    shop.deleteClaims()
    await sleep(owner.choose('waitsMs', [0, 60_000]))
    for (const { name, claim } of old.filter((one) => /\/(db|log)$/.test(one.claim)))
      await owner.must(
        `volume restore ${claim} --from-volume ${name} --to ${home.name} --yes ${owner.signed}`,
        home,
      )
    // It demands its last write.
    await shopRuns(owner)
    demand(shop.settings === before, 'data', `the claims have ${shop.settings}, not ${before}`)
    demand(
      shop.volumes.every(({ isReleased }) => !isReleased) &&
        !old.some(
          ({ name, path }) => !shop.volumes.some((one) => one.name === name) && existsSync(home.path(path)),
        ),
      'finishes',
      'the volumes of the deleted claims are not erased',
    )
  },

  async 'volume discard'(owner: Owner) {
    await insist(owner, 'volume backup')
    const { items } = await owner.pick(owner.nodes).get('GET /v1/volumes')
    const isUnsaved = items.some(
      ({ state, claim, problem }) => state === 'set-aside' && claim === 'shop/db' && problem,
    )
    await insist(
      owner,
      `volume discard shop/db ${isUnsaved ? '--accept-loss shop/db' : ''} --yes ${owner.signed}`,
    )
    demand((await setAside(owner)).length === 0, 'data', 'something is still set aside')
  },

  async 'leave, with a volume'(owner: Owner) {
    const on = await nodeThat(owner, ({ isServer }) => !isServer)
    await owner.must(moving(owner, on), on)
    await shopRuns(owner)
    await owner.run({ line: 'node leave', on, change: { members: minus(owner.beliefs.members, on.id) } })
    switchOff(owner, on)
  },
}

export const volumeFaults = {
  async 'a reset meets a full disk'(owner: Owner) {
    const on = await nodeThat(owner, ({ isServer }) => !isServer)
    await owner.must(moving(owner, on), on)
    await shopRuns(owner)
    const events = await owner.must('events', otherThan(owner, on))
    demand(
      /Operator key \w+ signed a request to move the volume shop\/db/i.test(events),
      'data',
      'a move has no signer',
    )
    for (const node of owner.nodes) fullPaths.add(node.path('/var/lib/rancher'))
    const { stderr } = await owner.suffer('machine reset --level data', on, {})
    fullPaths.clear()
    demand(
      /ERR_VOLUME_LOSS/.test(stderr) && !existsSync(on.path('/config/reset.json')),
      'data',
      'a reset erases the only copy',
    )
    demand(
      !owner.site.story.some((line) => line.includes('left the cluster')),
      'members',
      'the node leaves for a reset that is refused',
    )
    await owner.expect([{}])
    await shopRuns(owner)
    fullPaths.add(on.path('/var/lib/rancher'))
    await owner.must('machine reset --level data', on)
    fullPaths.clear()
    demand((await shopRuns(owner)) !== on, 'data', 'the volume has not moved')
    await on.boot()
    await owner.expect([{}])
  },

  async 'the survivor has missed a move'(owner: Owner) {
    const old = await dispensable(owner)
    await owner.must(moving(owner, old), old)
    await acceptLoss(owner)
    await owner.run({ line: 'backup site.age', change: {} })
    switchOff(owner, old)
    await untilMissed(owner, owner.nodes[0]!, [old])
    // The survivor has never heard of this node, so only the operator can vouch for its backups.
    const to = await nodeThat(owner, ({ index }) => index > 2)
    await owner.must(moving(owner, to), to)
    await shopRuns(owner)
    await sleep(1_000)
    await acceptLoss(owner)
    const lost = owner.nodes.filter((node) => node !== to)
    switchOff(owner, ...owner.nodes)
    await old.boot()
    await untilMissed(owner, old, lost)
    await owner.must(`recover --lost ${lost[0]!.id} --yes ${owner.signed}`, old)
    await sleep(5_000)
    await owner.must(`${moving(owner)} --from-node ${to.id}`, old)
  },

  async 'a node returns with old data'(owner: Owner) {
    const shop = owner.site.shop!
    const old = await nodeThat(owner, ({ isServer }) => !isServer)
    await owner.must(moving(owner, old), old)
    await acceptLoss(owner)
    await owner.run({ line: 'backup site.age', change: {} })
    switchOff(owner, old)
    const [survivor] = serversOf(owner) as [Machine]
    await untilMissed(owner, survivor, [old])
    const to = await nodeThat(owner, (node) => node !== survivor)
    await owner.must(moving(owner, to), to)
    await shopRuns(owner)
    await sleep(1_000)
    await acceptLoss(owner)
    shop.during = async (step) => void (step === 'restoring' && (shop.during = undefined))
    // Without its command, nothing but the node itself keeps the pod from the old data.
    const restoring = owner.suffer(`restore site.age --yes ${owner.signed}`, survivor, {
      cut: { of: 'writes', at: 3 },
    })
    await owner.until(() => demand(shop.during === undefined, 'finishes', 'etcd is not restored'))
    await Promise.all([restoring, old.boot()])
    await sleep(60_000)
    demand(
      shop.running === undefined,
      'data',
      'the command has brought the volume back, so this shows nothing',
    )
    await bringBack(owner, 'shop/db')
  },

  async 'both sides have a volume'(owner: Owner) {
    const shop = owner.site.shop!
    const lone = await nodeThat(owner, ({ isServer }) => !isServer)
    const [home, others] = [await shopRuns(owner), owner.nodes.filter((node) => node !== lone)]
    await owner.run({ line: 'backup site.age', change: {} })
    await acceptLoss(owner)
    await sleep(5_000)
    const { objects, last, running } = shop
    Object.assign(shop, { onlyFor: lone, running: undefined })
    owner.site.lan.isolate(lone.index)
    await untilMissed(owner, lone, others)
    await owner.must(`recover --lost ${idsOf(others).join()} --yes ${owner.signed}`, lone)
    await acceptLoss(owner)
    await sleep(12_000)
    Object.assign(shop, { objects, last, running, onlyFor: undefined, accepted: undefined })
    owner.site.lan.isolate(undefined)
    await sleep(90_000)
    const { items } = await home.get('GET /v1/volumes')
    demand(
      items.every(({ state }) => state === 'available'),
      'data',
      'a side has lost its volume before the owner has chosen one',
    )
    await owner.must(`heal --keep ${home.id} --drop ${lone.id} --yes ${owner.signed}`, home)
    await sleep(90_000)
    demand((await shopRuns(owner)) === home, 'data', 'the volume has left the side that was kept')
    demand((await setAside(owner)).includes(lone.name), 'way back', "the other side's data is not set aside")
    await acceptLoss(owner)
    await owner.must(`volume restore shop/db shop/log --yes ${owner.signed}`, lone)
  },

  async 'power cut at every step of a move'(owner: Owner) {
    for (let step = 1, hasFired = true; hasFired; step++) {
      const to = await elsewhere(owner)
      const victim = owner.pick([undefined, ...owner.nodes])
      const trap = atStep(owner, step, () => victim?.boot() ?? owner.site.cutPower())
      await owner.suffer(moving(owner, to), to, {})
      hasFired = trap.hasFired
      await sleep(2_000)
    }
    owner.site.shop!.onStep = () => undefined
  },

  async 'moves are disturbed'(owner: Owner) {
    const [shop, home, to] = [owner.site.shop!, await shopRuns(owner), await elsewhere(owner)]
    const untilStep = (step: number): Promise<void> => new Promise((resolve) => atStep(owner, step, resolve))
    const cancelled = refused(owner, moving(owner, to), /cancelled/)
    await untilStep(10)
    await refused(owner, `volume restore shop/log --yes ${owner.signed}`, /is under way/)
    await owner.must(`${moving(owner, to)} --cancel`, home)
    await cancelled
    await shopRuns(owner)
    const claim = shop.objects[`${claimsPath}/db`]!
    atStep(owner, 12, () => delete shop.objects[`${claimsPath}/db`])
    await refused(owner, moving(owner, to), /was deleted meanwhile/)
    shop.objects[`${claimsPath}/db`] = claim
    await shopRuns(owner)
    fullPaths.add(to.path('/var/lib/rancher'))
    await refused(owner, moving(owner, to), /no room/)
    const { stderr } = await owner.suffer('volume backup', home, {})
    demand(/warning: shop\/db: on m\d: no room/.test(stderr), 'backed up', 'a full holder is not reported')
    fullPaths.clear()
    demand((await shopRuns(owner)) === home, 'data', 'a move that failed has moved the volume')
  },

  async 'a repository is damaged'(owner: Owner) {
    const damage = (place: string): void => {
      for (const path of globSync(`${place}/*/data/*/*`)) writeFileSync(path, readFileSync(path).fill('x'))
    }
    const restore = `volume restore shop/db shop/log --yes ${owner.signed}`
    await acceptLoss(owner)
    damage((await shopRuns(owner)).path(storeDirectory))
    await owner.must(restore, owner.pick(owner.nodes))
    await shopRuns(owner)
    owner.site.shop!.accepted = undefined
    for (const place of ['share/volumes/*', ...owner.nodes.map((node) => node.path(storeDirectory))])
      damage(place)
    await refused(owner, restore, /no intact copy/)
    await acceptLoss(owner)
    await owner.must(restore, owner.pick(owner.nodes))
  },

  async 'an hour passes'(owner: Owner) {
    const hasLogged = (text: string): boolean => owner.site.story.some((line) => line.includes(text))
    await sleep(4_400_000)
    demand(hasLogged('the trial restore of shop/db passed'), 'backed up', 'no backup was restored on trial')
    const { items } = await owner.pick(owner.nodes).get('GET /v1/volumes/backups')
    demand(
      items.filter(({ claim, places }) => claim === 'shop/db' && places.includes('directory')).length === 2,
      'backed up',
      'there is no backup for each hour',
    )
  },

  async 'a node that knows a password is banned'(owner: Owner) {
    const [home, thief] = [await shopRuns(owner), await nodeThat(owner, ({ isServer }) => !isServer)]
    const repository = async (): Promise<string | undefined> =>
      /\b[0-9a-f]{32}\b/.exec(await owner.must('volume backup -o wide', home))?.[0]
    const known = await repository()
    for (const to of [thief, home]) await owner.must(moving(owner, to), await shopRuns(owner))
    const change = { banned: [thief.id], members: minus(owner.beliefs.members, thief.id) }
    await owner.run({ line: `node ban ${thief.id} --keep-keys ${owner.signed}`, on: home, change })
    switchOff(owner, thief)
    demand((await repository()) !== known, 'backed up', 'a banned node can read a later backup')
    demand(
      (await owner.must('volume list shop/db -o wide', otherThan(owner, thief))).includes(known!),
      'way back',
      'the earlier backups are gone',
    )
  },
}
