import { mkdtempDisposableSync } from 'node:fs'
import { join } from 'node:path'
import { Violation } from './beliefs.ts'
import { loseDisk } from './disk-loss.ts'
import { checkFolder } from './folder.ts'
import { operations } from './operations/all.ts'
import { checkApps } from './operations/apps.ts'
import { bootstrap } from './operations/arrange.ts'
import { keepingData } from './operations/volumes.ts'
import { playOverlap } from './overlaps/overlap.ts'
import { Owner } from './owner.ts'
import { rivalOf } from './rivals.ts'
import { fullPaths, readOnlyPaths } from './sandbox/files.ts'
import { inVirtualTime, sleep } from './sandbox/time.ts'
import type { Result, Sequence } from './sequence.ts'
import { Shop } from './site/shop.ts'
import type { Site } from './site/site.ts'
import { playDays } from './soak/years.ts'

async function playSteps(owner: Owner, sequence: Sequence): Promise<undefined> {
  const { site } = owner
  if (sequence.hasShop) site.shop = new Shop(site, sequence.days ? ['db'] : undefined)
  await bootstrap(owner, sequence)
  if (sequence.overlap) return playOverlap(owner, sequence.overlap).then(() => undefined)
  // What it throws is an uncaught exception, which ends the sequence.
  void site.shop?.run(owner.nodes.find(({ isServer }) => isServer)!)
  if (site.shop) await sleep(45_000)
  if (sequence.days) await playDays(owner, sequence.days)
  for (const step of sequence.steps) {
    // Each step has other objects, so that a restore of the wrong data shows.
    const server = await owner.until(
      () => owner.nodes.find(({ etcd }) => etcd) ?? Promise.reject(new Error('no API')),
    )
    site.k3s.write(server.index)
    owner.assume({ objects: server.etcd!.writes })
    site.tell(`# ${JSON.stringify(step)}`)
    owner.step = step
    await (site.shop ? keepingData(owner, step.run, operations[step.run]) : operations[step.run](owner))
    await checkApps(owner)
    if (site.folder !== '') await checkFolder(owner, owner.pick(owner.nodes), step.run)
  }
  if (sequence.losesDisk) await loseDisk(owner, sequence.losesDisk)
}

async function askWhy(site: Site): Promise<void> {
  for (const machine of site.running) {
    const { items } = await machine
      .get('GET /v1/why')
      .catch(() => ({ items: ['its agent does not respond'] }))
    for (const item of items) site.log(machine, `why: ${item}`)
  }
}

function violationOf(error: unknown): NonNullable<Result['violation']> {
  if (error instanceof Violation) return { belief: error.belief, text: error.message.trim() }
  return { belief: 'no crash', text: error instanceof Error ? String(error.stack) : String(error) }
}

/** Plays a sequence in the sandbox, in a new directory below `scratch`. */
export function play(sequence: Sequence, scratch: string): Promise<Result> {
  return inVirtualTime(sequence.seed, async () => {
    const before = process.cpuUsage()
    using directory = mkdtempDisposableSync(join(scratch, 'site-'))
    process.chdir(directory.path)
    const owner = new Owner(rivalOf)
    const { promise: crashed, reject } = Promise.withResolvers<never>()
    process.on('uncaughtException', reject)
    const violation = await Promise.race([playSteps(owner, sequence), crashed]).catch(violationOf)
    if (violation !== undefined) await askWhy(owner.site)
    process.off('uncaughtException', reject)
    for (const machine of owner.site.machines) machine.powerOff()
    fullPaths.clear()
    readOnlyPaths.clear()
    process.chdir(scratch)
    const { user, system } = process.cpuUsage(before)
    return {
      name: sequence.name,
      story: owner.site.story,
      cpuSeconds: (user + system) / 1e6,
      ...(violation && { violation }),
    }
  })
}
