import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { demand } from './beliefs.ts'
import { adopt, installAll, serversOf, switchOff, untilMissed } from './operations/arrange.ts'
import { shopRuns } from './operations/volumes.ts'
import type { Owner } from './owner.ts'
import { sleep } from './sandbox/time.ts'
import type { Sequence } from './sequence.ts'
import type { Machine } from './site/machine.ts'

// "Protected" and "backed up" mean that the data survives the loss of any one machine. This knows nothing of where copies
// are: it believes the conditions, destroys a disk, follows the manual, and compares the data and the claims' settings.

const file = 'computer/site.age'

/** With every write so far: a site may also say that its copy is an earlier one. */
async function isCalledSafe({ nodes }: Owner): Promise<boolean> {
  for (const node of nodes) {
    const { items } = await node.get('GET /v1/conditions')
    const said = items.filter(({ type }) => type === 'BackedUp' || type === 'VolumesProtected')
    if (said.length < 2 || said.some(({ status, message }) => status !== 'true' || /as of \d/.test(message)))
      return false
  }
  return true
}

export async function loseDisk(owner: Owner, which: Sequence['losesDisk']): Promise<void> {
  const shop = owner.site.shop!
  owner.step = {}
  const home = await shopRuns(owner)
  const [written, settings] = [shop.last, shop.settings]
  await owner.suffer('volume backup', home, {})
  await sleep(45_000)
  if (!(await isCalledSafe(owner))) {
    const why = await owner.must('why', home)
    const saves =
      why.includes('muster backup create') ||
      JSON.stringify(await home.get('GET /v1/conditions')).includes('as of')
    mkdirSync('computer')
    if (saves) await owner.must(`backup create ${file}`, home)
    await owner.until(async () => {
      const { items } = await home.get('GET /v1/conditions')
      const open = items.filter(
        ({ type, status }) => /^(BackedUp|VolumesProtected)$/.test(type) && status !== 'true',
      )
      demand(open.length === 0, 'way out', `following \`why\` leaves: ${open[0]?.message}`)
    })
  }
  const backups = (await home.get('GET /v1/backups')).items
  const victim = which === 'any' ? owner.pick(owner.nodes) : home
  const keepsQuorum = !victim.isServer || serversOf(owner).length >= 3
  owner.site.tell(`the disk of ${victim.name} is destroyed`)
  switchOff(owner, victim)
  rmSync(victim.name, { recursive: true })
  shop.accepted = [written, Infinity]
  const key = owner.pick(owner.beliefs.keys)
  const signed = `--yes --operator-key ${key}`
  let [on] = owner.nodes
  if (on === undefined) {
    const shared = backups.flatMap(({ id }) =>
      readdirSync('share').filter((name) => name.includes(id.slice(0, 12))),
    )
    const path = existsSync(file) ? file : shared[0] && `share/${shared[0]}`
    demand(path !== undefined, 'protected', 'the site was called backed up, but no backup has survived')
    shop.objects = {}
    const config = await owner.must(`backup config ${path} --operator-key ${key} --machines 1`)
    if (owner.site.folder !== '') await adopt(owner, config, key)
    on = (await installAll(owner, config, 1))[0]!
    await owner.until(() => demand(on!.etcd !== undefined, 'finishes', 'the new machine has no cluster'))
    await bringClusterBack(owner, `restore ${path} ${signed}`, on)
  } else {
    for (const node of owner.nodes) await untilMissed(owner, node, [victim])
    if (!keepsQuorum) await bringClusterBack(owner, `recover --lost ${victim.id} ${signed}`, on)
  }
  await bringVolumesBack(owner, on, signed)
  await shopRuns(owner)
  demand(shop.settings === settings, 'protected', `the claims have ${shop.settings}, not ${settings}`)
}

/** The command is pending if a volume needs the owner's word, and then names it. */
async function bringClusterBack(owner: Owner, line: string, on: Machine): Promise<void> {
  const { exit, stderr } = await owner.suffer(line, on, {})
  demand(exit === (/the volume \S+ .*is not back/.test(stderr) ? 3 : 0), 'succeeds', stderr)
}

/** As the manual's table for a volume that is not back, and with the flag that an error names. */
async function bringVolumesBack(owner: Owner, on: Machine, signed: string): Promise<void> {
  const { site } = owner
  for (const claim of ['shop/db', 'shop/log']) {
    const volume = site.shop!.volumes.find((one) => one.claim === claim)
    if (site.running.some((node) => node.name === volume?.node && existsSync(node.path(volume.path))))
      continue
    const line = `volume ${volume ? 'move' : 'restore'} ${claim} ${signed}`
    const { exit, stderr } = await owner.suffer(line, on, {})
    // Every node that has signed a backup was the owner's, so they take the one with the last.
    const [last] = [...stderr.matchAll(/(12D\w+) \([^)]* at (\S+Z)/g)].toSorted((a, b) =>
      a[2]! < b[2]! ? 1 : -1,
    )
    const advice = last ? `--from-node ${last[1]}` : /--from-node 12D\w+/.exec(stderr)?.[0]
    demand(exit === 0 || advice !== undefined, 'protected', stderr)
    if (exit !== 0) await owner.must(`${line} ${advice}`, on)
  }
}
