// Proves that a volume which takes 60% of its disk is backed up, and comes back on a disk of the same size. Needs root.
import { createHash, randomBytes } from 'node:crypto'
import { globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import type { VolumeItem, VolumeList } from '../../src/api/site-resources.ts'
import { defaultStorage, storeDirectory } from '../../src/core/model/volumes.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { realK3s } from '../support/site.ts'
import * as database from './application/database.ts'
import { settled } from './support/disasters.ts'
import { inOrder } from './support/scenarios.ts'
import { createVolumeSite } from './support/volumes.ts'

const [diskMegabytes, photos, photoBytes] = [400, 12, 20 * 2 ** 20]

describe.each([
  ['nodes', 3],
  ['directory', 1],
  ['computer', 1],
])('with its backups on: %s', (place, nodes) => {
  const name = `large-${place}`
  const scenario = inOrder()
  let lab: Lab
  let dismiss = (): void => undefined
  let written = ''

  /** Gives a host one small disk for its volumes and their backups. */
  const shrink = (host: string): Promise<string> => {
    const { root } = hostOf(lab.state, host)
    const script = `mkdir -p small share; mount -t tmpfs -o size=${diskMegabytes}m small small
for path; do mkdir -p ".$path" "small$path"; mount --bind "small$path" ".$path"; mount --bind "small$path" "$path"; done`
    return database.succeed(
      lab,
      ['sh', '-ec', `cd ${root}; ${script}`, '', defaultStorage, storeDirectory],
      '',
      host,
    )
  }
  const volume = async (): Promise<VolumeItem> => {
    const { items } = JSON.parse(
      await database.succeed(lab, ['muster', 'volume', 'list', '-o', 'json']),
    ) as VolumeList
    return items.find(({ claim, state }) => claim === database.claim && state !== 'set-aside')!
  }
  /** The files as the volume's host sees them. */
  const files = async (): Promise<readonly string[]> => {
    const { node, path } = await volume()
    const { init, root } = hostOf(lab.state, node)
    const directory = join(`/proc/${init.pid}/root`, root, path, 'photos')
    mkdirSync(directory, { recursive: true })
    return Array.from({ length: photos }, (_one, at) => join(directory, `${at}`))
  }
  const digest = async (): Promise<string> =>
    (await files())
      .reduce((hash, file) => hash.update(readFileSync(file)), createHash('sha256'))
      .digest('hex')

  const saved = (): string => join(lab.state.directory, 'laptop/site.age')
  const fetch = (): Promise<string> =>
    database.succeed(lab, ['muster', 'backup', 'create', saved(), '--force'])
  const packs = (): string[] => globSync(join(dirname(saved()), 'volumes/*/*/data/*/*'))
  const fill = async (): Promise<void> => {
    await settled(lab, database.hostsOn(lab), nodes)
    for (const host of database.hostsOn(lab)) await shrink(host)
    await database.startDatabase(lab)
    for (const file of await files()) writeFileSync(file, randomBytes(photoBytes))
  }

  beforeAll(async () => {
    dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    lab = await createVolumeSite(
      name,
      nodes,
      realK3s,
      place === 'computer' ? '' : '  backup: {directory: /share}\n',
    )
  })
  afterAll(async () => {
    await lab?.down()
    dismiss()
  })

  if (place === 'computer') {
    scenario(
      '`backup create` saves it, later backups build on that, and a lost copy is made again',
      async () => {
        await fill()
        await expect(database.backUp(lab)).rejects.toThrow('muster backup create')
        mkdirSync(dirname(saved()))
        await fetch()
        rmSync(join(dirname(saved()), 'volumes'), { recursive: true })
        await fetch()
        const before = packs()
        writeFileSync((await files())[0]!, randomBytes(photoBytes))
        written = await digest()
        await database.backUp(lab)
        await fetch()
        expect(packs()).toEqual(expect.arrayContaining(before))
        const added = packs().filter((pack) => !before.includes(pack))
        expect(added.reduce((sum, pack) => sum + statSync(pack).size, 0)).toBeLessThan(2 * photoBytes)
      },
    )

    scenario('it is restored in place', async () => {
      for (const file of await files()) rmSync(file)
      await database.keepsRows(lab, () => database.signed(lab, 'volume', 'restore', database.claim))
      expect(await digest()).toBe(written)
      await fetch()
    })

    scenario('it comes back on a new disk of the same size', async () => {
      await lab.cutPower('h1')
      await lab.wipe('h1')
      await settled(lab, ['h1'], 1)
      await shrink('h1')
      await database.keepsRows(lab, () => database.signed(lab, 'restore', saved()))
      expect(await digest()).toBe(written)
    })
    return
  }

  scenario('it is backed up, and again after a change', async () => {
    await fill()
    await database.backUp(lab)
    writeFileSync((await files())[0]!, randomBytes(photoBytes))
    written = await digest()
    const { places } = await database.backUp(lab)
    const others = database.hostsOn(lab).filter((host) => host !== database.databaseHost(lab))
    expect(places.filter((one) => one !== 'directory')).toEqual(others)
    expect((await volume()).protection).toBe(nodes > 1 ? 'protected' : 'local')
  })

  scenario('it is restored, although the data and its backup do not fit together', async () => {
    if (nodes > 1) {
      const dead = database.databaseHost(lab)
      await lab.add()
      await settled(lab, database.hostsOn(lab), nodes)
      await shrink('h4')
      await lab.cutPower(dead)
      await database.keepsRows(lab, () =>
        database.signed(lab, 'volume', 'move', database.claim, '--to', 'h4'),
      )
    } else {
      for (const file of await files()) rmSync(file)
      await database.keepsRows(lab, () => database.signed(lab, 'volume', 'restore', database.claim))
    }
    expect(await digest()).toBe(written)
  })
})
