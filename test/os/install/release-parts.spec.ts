// Proves that a machine treats an image and a configuration as one thing: both are ready or neither, and one restart
// starts both.
import { expect, it } from 'vitest'
import type { Release, ReleaseState } from '../../../src/core/model/rollout.ts'
import type { PrepareWork } from '../../../src/core/ports.ts'
import { MusterError } from '../../../src/errors/index.ts'
import type { ReleasePart } from '../../../src/os/install/release-parts.ts'
import { releasesOfMachine } from '../../../src/os/install/release-parts.ts'

const release = (id: string, bytes: number): Release => ({
  id,
  version: id,
  pieces: '',
  bytes,
  k3sVersion: '',
})
const both = { image: release('i', 300), config: release('c', 100) }

/** A machine with a part in each of these states. */
function machine(image: ReleaseState, config: ReleaseState, fault?: 'i' | 'c', isOnTrial = false) {
  const states = new Map([
    ['i', image],
    ['c', config],
  ])
  const done: string[] = []
  const part: ReleasePart = {
    look: async ({ id }) => ({ state: states.get(id)!, detail: id }),
    prepare: async ({ id }, { onProgress }) => {
      onProgress(0.5)
      onProgress(1)
      done.push(`prepare ${id}`)
      states.set(id, 'ready')
    },
    start: async ({ id }) => {
      if (id === fault) throw new MusterError('ERR_DISK', { disk: id, detail: 'EIO' })
      done.push(`start ${id}`)
    },
  }
  let isRestarting = false
  const restart = {
    isUnderWay: async () => isRestarting,
    begin: async () => void (isRestarting = true),
    cancel: async () => void (isRestarting = false),
    perform: async () => void done.push('reboot') as never,
  }
  let restarted: string | undefined
  const releases = releasesOfMachine({
    restarted: { load: async () => restarted, save: async (text) => void (restarted = text) },
    image: part,
    config: part,
    isOnTrial: async () => isOnTrial,
    restart,
    say: () => undefined,
  })
  return { releases, done }
}

it.each<readonly [ReleaseState, ReleaseState, ReleaseState]>([
  ['done', 'done', 'done'],
  ['done', 'ready', 'ready'],
  ['ready', 'getting', 'getting'],
  ['trial', 'getting', 'trial'],
  ['trial', 'refused', 'refused'],
])('with an image that is %s and a configuration that is %s, it is %s', async (image, config, state) => {
  expect(await machine(image, config).releases.look(both)).toMatchObject({ state })
  expect(await machine(image, config).releases.look({ ...both, config: null })).toEqual({
    state: image,
    detail: 'i',
  })
})

it('is on trial with what it started last, whatever is asked for', async () => {
  const { releases } = machine('getting', 'done', undefined, true)
  expect(await releases.look(both)).toMatchObject({ state: 'trial' })
  expect(await releases.look({ image: null, config: null })).toMatchObject({ state: 'trial' })
})

it('gets ready what is missing, and counts all of it', async () => {
  const shares: number[] = []
  const work: PrepareWork = {
    fetch: () => Promise.reject(new Error('nobody')),
    onProgress: (share) => void shares.push(share),
    signal: new AbortController().signal,
  }
  const { releases, done } = machine('getting', 'getting')
  await releases.prepare(both, work)
  expect(shares).toEqual([0.375, 0.75, 0.875, 1])
  // Others may want to get it here.
  await releases.prepare(both, work)
  expect(done).toEqual(['prepare i', 'prepare c', 'prepare i', 'prepare c'])
})

it('starts both with one restart, and does not restart for nothing', async () => {
  const all = machine('ready', 'ready')
  await all.releases.restart(both)
  expect(all.done).toEqual(['start i', 'start c', 'reboot'])
  expect(await all.releases.look(both)).toMatchObject({ state: 'trial' })
  const one = machine('done', 'ready')
  await one.releases.restart(both)
  expect(one.done).toEqual(['start c', 'reboot'])
  const replaced = machine('getting', 'done')
  await expect(replaced.releases.restart(both)).rejects.toMatchObject({ code: 'ERR_RELEASE_NOT_READY' })
  expect(replaced.done).toEqual([])
})

it('does not restart when nothing can start, and goes on when one of them does already', async () => {
  const first = machine('ready', 'ready', 'i')
  await expect(first.releases.restart(both)).rejects.toMatchObject({ code: 'ERR_DISK' })
  expect(first.done).toEqual([])
  expect(await first.releases.look(both)).toMatchObject({ state: 'ready' })
  const second = machine('ready', 'ready', 'c')
  await second.releases.restart(both)
  expect(second.done).toEqual(['start i', 'reboot'])
})
