// Proves that a machine starts with a whole configuration, the former or the new one, wherever the power fails while a new
// one is made ready, tried, judged or taken over; that it ends with the new one if that is healthy, and with the former one
// if not.
import { expect, it } from 'vitest'
import type { ConfigSource } from '../../../src/config/index.ts'
import { digestOf, SiteConfig } from '../../../src/os/site-config/site-config.ts'
import type { TriedConfig } from '../../../src/os/site-config/site-config.ts'
import { MemoryTextFile } from '../../support/ports/memory-boot-entries.ts'
import { Power, PowerCut } from '../../support/ports/power.ts'

const former = 'muster: {token_file: /a}\nruncmd: [former]\n'
const wanted = 'muster: {token_file: /a}\nruncmd: [wanted]\n'
const release = { id: digestOf(wanted), version: 'today' }
const path = '/config/cloud-config/20_medium.yaml'
const image = 'a'.repeat(64)

type Disk = Readonly<Record<string, string | undefined>>
const factory: Disk = { [path]: former }

/** A machine from one start to the next: what lies in memory is gone with the power. */
class Start {
  readonly power: Power
  readonly #files: Map<string, MemoryTextFile>
  readonly config: SiteConfig
  tried: TriedConfig | undefined

  constructor(disk: Disk, cutAt?: number) {
    this.power = new Power(cutAt)
    this.#files = new Map(
      Object.entries(disk).map(([name, text]) => [name, new MemoryTextFile(text, this.power)]),
    )
    this.config = new SiteConfig({
      sources: async () => [this.#own()],
      path,
      open: (name) => this.#open(name),
      records: this.#open('records'),
      mark: new MemoryTextFile(undefined, this.power),
      reader: 'machine',
    })
  }

  get disk(): Disk {
    return Object.fromEntries([...this.#files].map(([name, { text }]) => [name, text]))
  }

  /** What the boot applies. */
  get used(): string {
    return this.tried?.text ?? this.#own().text
  }

  async begin(): Promise<void> {
    this.tried = (await this.config.begin(image)).tried
  }

  #own(): ConfigSource {
    return { path, text: this.#open(path).text ?? '' }
  }

  #open(name: string): MemoryTextFile {
    const file = this.#files.get(name) ?? new MemoryTextFile(undefined, this.power)
    this.#files.set(name, file)
    return file
  }
}

/** An order, up to the restart: what is ready is asked for again, and no more. */
async function order({ config }: Start): Promise<void> {
  const { state } = await config.look(release)
  if (state === 'getting') await config.prepare(release, Buffer.from(wanted))
  if (state === 'getting' || state === 'ready') await config.tryNext(image, null)
}

/** A start, and its health check. */
const startWith =
  (isHealthy: boolean) =>
  async (start: Start): Promise<void> => {
    await start.begin()
    if (start.tried === undefined) return
    await start.config.cameUp()
    await start.config.conclude({ end: isHealthy ? 'good' : 'bad', awaited: 'k3s' })
  }

/** Where the machine ends if the power stays: the configuration, and what it says of the new one. */
async function settled(disk: Disk, isHealthy: boolean): Promise<string> {
  let current = disk
  let start = new Start(current)
  for (let count = 0; count < 6; count++) {
    start = new Start(current)
    await startWith(isHealthy)(start)
    if (start.tried === undefined) await order(start)
    current = start.disk
  }
  const { state } = await start.config.look(release)
  return `${/former|wanted/.exec(start.used)?.[0]} ${state}`
}

async function cutEverywhere(
  run: (start: Start) => Promise<void>,
  disk: Disk,
  isHealthy: boolean,
): Promise<readonly string[]> {
  const whole = new Start(disk)
  await run(whole)
  const ends = [await settled(whole.disk, isHealthy)]
  for (let cutAt = 1; cutAt <= whole.power.operations; cutAt++) {
    const start = new Start(disk, cutAt)
    await expect(run(start)).rejects.toBeInstanceOf(PowerCut)
    const next = new Start(start.disk)
    await next.begin()
    expect([former, wanted]).toContain(next.used)
    ends.push(await settled(start.disk, isHealthy))
  }
  expect(ends.length).toBeGreaterThan(3)
  return [...new Set(ends)]
}

async function ordered(): Promise<Disk> {
  const start = new Start(factory)
  await order(start)
  return start.disk
}

it('a cut while it is made ready changes nothing of the end', async () => {
  expect(await cutEverywhere(order, factory, true)).toEqual(['wanted done'])
  expect(await cutEverywhere(order, factory, false)).toEqual(['former refused'])
})

it('a cut in a healthy start leads to the new one, unless the start had not come up', async () => {
  const disk = await ordered()
  const ends = await cutEverywhere(startWith(true), disk, true)
  expect(ends.toSorted()).toEqual(['former refused', 'wanted done'])
  const up = new Start(disk)
  await up.begin()
  await up.config.cameUp()
  expect(await cutEverywhere(startWith(true), up.disk, true)).toContain('wanted done')
})

it('a cut in a start that is not healthy never leads to the new one', async () => {
  expect(await cutEverywhere(startWith(false), await ordered(), false)).toEqual(['former refused'])
})

it('a start that could not be counted uses the former one', async () => {
  const start = new Start(await ordered(), 1)
  await expect(start.begin()).rejects.toBeInstanceOf(PowerCut)
  expect(start.tried).toBeUndefined()
})

it('a cut while one that changes nothing here takes the place of the file loses neither', async () => {
  const noted = `# for machines that join later\n${former}`
  const same = { id: digestOf(noted), version: 'today' }
  const take = ({ config }: Start): Promise<void> => config.prepare(same, Buffer.from(noted))
  const whole = new Start(factory)
  await take(whole)
  expect(whole.power.operations).toBeGreaterThan(2)
  for (let cutAt = 1; cutAt <= whole.power.operations; cutAt++) {
    const start = new Start(factory, cutAt)
    await expect(take(start)).rejects.toBeInstanceOf(PowerCut)
    const next = new Start(start.disk)
    await next.begin()
    expect([former, noted]).toContain(next.used)
    if ((await next.config.look(same)).state === 'getting') await take(next)
    expect(await next.config.look(same)).toMatchObject({ state: 'done' })
    expect(next.used).toBe(noted)
  }
})
