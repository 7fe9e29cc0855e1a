import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { appPaths } from '../../../src/apps/places.ts'
import { isFinal } from '../../../src/apps/record.ts'
import { demand } from '../beliefs.ts'
import { isHindered, type Owner } from '../owner.ts'
import type { Mishaps } from '../sequence.ts'
import { partsOf, writeRelease } from '../site/apps.ts'

/** Empty: there is none. */
interface Versions {
  readonly running: string
  readonly previous: string
}

/** What the owner believed after each step, by that step's write: a restore brings both back. */
const histories = new WeakMap<Owner, Map<string, Versions>>()

function believed(owner: Owner): Versions {
  return (
    owner.beliefs.objects.flatMap((write) => histories.get(owner)?.get(write) ?? []).at(-1) ?? {
      running: '',
      previous: '',
    }
  )
}

/** Waits until Helm has one of these outcomes, and every node has the images of both versions. Then believes it. */
async function expectOne(owner: Owner, ...outcomes: readonly Versions[]): Promise<void> {
  const found = await owner.until(async () => {
    const {
      items: [item],
      source,
    } = await owner.nodes[0]!.get('GET /v1/apps')
    demand(
      source === 'cluster' && isFinal(item?.step ?? 'removed'),
      'finishes',
      `the application is ${item?.step}: ${item?.message}`,
    )
    const [running, previous] = [item?.running?.version ?? '', item?.previous?.version ?? '']
    demand(
      outcomes.some((each) => each.running === running && each.previous === previous),
      'application',
      `it runs '${running}' after '${previous}'`,
    )
    const parts = partsOf(owner.nodes.find(({ etcd }) => etcd)!.appCluster!)
    demand(
      parts === (running && `db ${running} deployed, web ${running} deployed`),
      'application',
      `Helm has ${parts}`,
    )
    for (const { name, pinnedImages } of owner.nodes) {
      const tags = [...pinnedImages.keys()].flatMap((image) => /web:(.*)/.exec(image)?.[1] ?? [])
      demand(
        tags.toSorted().join() === [running, previous].filter(Boolean).toSorted().join(),
        'images',
        `${name} pins [${tags}]`,
      )
    }
    return { running, previous }
  })
  histories.set(
    owner,
    (histories.get(owner) ?? new Map<string, Versions>()).set(owner.beliefs.objects.at(-1)!, found),
  )
}

/** After any step of a site that has had an application. */
export async function checkApps(owner: Owner): Promise<void> {
  if (histories.has(owner)) await expectOne(owner, believed(owner))
}

/** A command that succeeds does what it promises. Any other does that or nothing, and none changes another belief. */
async function attempt(
  owner: Owner,
  line: string,
  after: Versions,
  mishaps: Mishaps,
  exitCode = 0,
): Promise<void> {
  const { exit, stderr } = await owner.suffer(`${line} ${owner.signed}`, owner.pick(owner.nodes), mishaps)
  demand(exit === exitCode || exit === 'interrupted' || isHindered(mishaps), 'succeeds', stderr)
  await owner.expect([{}])
  const isOpen = exit === 3 || exit === 'interrupted' || (exit !== 0 && mishaps.isRepeated === true)
  await expectOne(owner, exit === 0 || isOpen ? after : believed(owner), ...(isOpen ? [believed(owner)] : []))
}

async function nextRelease(owner: Owner, ending = ''): Promise<Versions & { readonly path: string }> {
  const running = `1.${owner.next()}.0${ending}`
  return {
    path: await writeRelease(`shop-${running}.app`, running),
    running,
    previous: believed(owner).running,
  }
}

async function apply(owner: Owner, mishaps: Mishaps, flags = ''): Promise<void> {
  const next = await nextRelease(owner)
  await attempt(owner, `app apply ${next.path} ${flags}`, next, mishaps)
}

/** Applies releases until the site has such a version. */
async function arrange(owner: Owner, version: keyof Versions): Promise<Versions> {
  while (believed(owner)[version] === '') await apply(owner, {})
  return believed(owner)
}

export const apps = {
  'app apply': (owner: Owner) => apply(owner, owner.step),

  async 'app apply, broken'(owner: Owner) {
    const before = await arrange(owner, 'running')
    await attempt(owner, `app apply ${(await nextRelease(owner, '-broken')).path}`, before, owner.step, 1)
  },

  async 'app rollback'(owner: Owner) {
    const { previous } = await arrange(owner, 'previous')
    await attempt(owner, 'app rollback shop', { running: previous, previous: '' }, owner.step)
  },

  async 'app remove'(owner: Owner) {
    await arrange(owner, 'running')
    await attempt(owner, 'app remove shop', { running: '', previous: '' }, owner.step)
  },

  /** Writes two sticks, and plugs in the newer one first. */
  async stick(owner: Owner) {
    if (owner.site.folder === '') await apply(owner, {}, '--delegate')
    const [old, next] = [await nextRelease(owner), await nextRelease(owner)]
    for (const { path, running } of [old, next]) {
      mkdirSync(running)
      await owner.must(`stick ${running} --app ${path}`)
      await owner.site.quietFor(1_000)
    }
    for (const [{ running }, expected] of [
      [next, 'Copied'],
      [old, 'Refused'],
    ] as const) {
      const node = owner.pick(owner.nodes)
      const shows = (wanted?: string): Promise<void> =>
        owner.until(async () => {
          const shown = (await node.get('GET /v1/status')).conditions.find(({ type }) => type === 'UsbStick')
          demand(shown?.reason === wanted, 'stick', `${node.name} shows: ${shown?.message}`)
        })
      mkdirSync(dirname(node.path(appPaths.stick)), { recursive: true })
      renameSync(running, node.path(appPaths.stick))
      await shows(expected)
      rmSync(node.path(appPaths.stick), { recursive: true })
      await shows(undefined)
      await expectOne(owner, next)
    }
  },
}
