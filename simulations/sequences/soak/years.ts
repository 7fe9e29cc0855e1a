import { rmSync } from 'node:fs'
import { fileBytesMax } from '../../../src/agent/features/events/journal.ts'
import { demand } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { Process, sleep } from '../sandbox/time.ts'
import { writeRelease } from '../site/apps.ts'
import { repository } from '../site/images.ts'
import { sizesOf } from './sizes.ts'

// A site's long life: backups every hour, a release every day, and an upgrade every month. The agents run for the first
// seconds of each hour, and during each command. The rest is skipped, as if all machines were suspended.

const hourMs = 3_600_000
const awakeMs = 5_000
const monthDays = 30
/** The certificates of k3s last a year, and are due sixty days before their end. */
const renewalDays = 305

/** By then, every retention period has passed. What a site keeps must not grow afterwards. */
const filledDays = 2 * monthDays

/** What fills more slowly, or grows by design: its bound after so many months. */
const bounds: readonly (readonly [RegExp, (months: number) => number])[] = [
  [/^bytes .*\/events\.log/, () => fileBytesMax],
  // Every node proves its plan with all headers since the first.
  [/^bytes .*\/chain\.(log|copy)$/, (months) => 20_000 * (1 + months)],
]

export async function playDays(owner: Owner, days: number): Promise<void> {
  const { site } = owner
  const filled = new Map<string, number>()
  for (let day = 1; day <= days; day++) {
    site.story.length = 0
    site.tell(`# day ${day}`)
    for (let hour = 0; hour < 24; hour++) {
      Process.current.timeline.skip(hourMs)
      await sleep(awakeMs)
    }
    await checkHealth(owner)
    if (day % renewalDays === 0) await renewCertificates(owner)
    await release(owner, `1.${day}.0`)
    if (day % monthDays === 0) await upgrade(owner, `1.${day / monthDays}.0`)
    const sizes = sizesOf(site)
    for (const [what, size] of sizes) {
      if (day <= filledDays) filled.set(what, Math.max(size, filled.get(what) ?? 0))
      const bound = bounds.find(([pattern]) => pattern.test(what))?.[1](day / monthDays)
      const most = bound ?? 1.25 * (filled.get(what) ?? 0) + (what.startsWith('bytes') ? 256 : 2)
      demand(size <= most, 'bounded', `${what}: ${size} on day ${day}, and its bound is ${Math.floor(most)}`)
    }
    if (day % 10 === 0) console.log(`day ${day}: ${sizes.size} sizes are within their bounds`)
    if (day < days) continue
    site.story.length = 0
    for (const [what, size] of sizes) if (size > 1) site.tell(`${String(size).padStart(8)} ${what}`)
  }
}

async function release(owner: Owner, version: string): Promise<void> {
  await owner.must(
    `app apply ${await writeRelease('shop.app', version)} ${owner.signed}`,
    owner.pick(owner.nodes),
  )
  rmSync('shop.app.store', { recursive: true })
}

async function upgrade(owner: Owner, version: string): Promise<void> {
  await owner.must(
    `rollout start --image ${repository}:${version} --no-wait ${owner.signed}`,
    owner.pick(owner.nodes),
  )
  await owner.until(() => {
    const isDone = owner.site.machines.every(
      ({ slots, isOnTrial }) => slots.running === version && !isOnTrial,
    )
    demand(isDone, 'finishes', `not every node runs ${version}`)
  })
}

/** k3s renews them when it starts. The reboot of an upgrade would do, but the agents must not depend on one. */
async function renewCertificates(owner: Owner): Promise<void> {
  const { k3s, machines } = owner.site
  for (const { index } of machines) k3s.endCertificates(index)
  await owner.until(() => {
    for (const { index, name } of machines) {
      const { certificatesEnd, ready } = k3s.observe(index)
      demand(ready && certificatesEnd === 'later', 'finishes', `${name} has not renewed its certificates`)
    }
  })
}

/** A site that had stopped taking backups would not grow either. */
async function checkHealth(owner: Owner): Promise<void> {
  const { items } = await owner.nodes[0]!.get('GET /v1/volumes/backups')
  const lastDay = items.filter(
    ({ takenAt, places }) => Date.now() - 1_000 * takenAt < 24 * hourMs && places.length > 2,
  )
  const due = 20 * owner.site.shop!.volumes.length
  demand(
    lastDay.length >= due,
    'data',
    `only ${lastDay.length} volume backups of the last day have their copies`,
  )
  await owner.until(async () => {
    for (const node of owner.site.machines) {
      const { conditions } = await node.get('GET /v1/status')
      const failed = conditions.filter(({ status }) => status === 'false').map(({ message }) => message)
      demand(failed.length === 0, 'finishes', `${node.name} is not well: ${failed.join(' ')}`)
    }
  })
}
