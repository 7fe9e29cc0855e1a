import type { KeyObject } from 'node:crypto'
import { generateKeyPairSync } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { address4Of, gateway } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { registryFor } from '../support/registry.ts'
import { imageIn, rolloutUntil, startsOf, upgraded, versionOn } from '../support/rollout.ts'

/**
 * A site that follows a channel upgrades itself after a push, asks a real registry from one node, and ignores what it must
 * not roll out. Takes the site from image 1 to image 3, which it writes to `images`.
 */
export async function checkChannel(lab: Lab, images: string): Promise<void> {
  const first = join(images, '1')
  await using registry = await registryFor(lab)
  const channel = `oci:${registry.host}/site/os:stable`
  const push = (image: string, key?: KeyObject): Promise<void> => registry.push(image, channel, key)
  const names = lab.hosts.map(({ name }) => name)
  const requestsOfNodes = (): ReturnType<typeof registry.requests> =>
    registry.requests().filter(({ from }) => from !== gateway.address4)
  const polled = (text: string): ReturnType<typeof rolloutUntil> =>
    rolloutUntil(lab, text, 40, ({ poller }) => poller?.message.includes(text) === true)
  const reaches = (version: string, state: string): ReturnType<typeof rolloutUntil> =>
    rolloutUntil(
      lab,
      `${version} is ${state}`,
      120,
      (now) => now.image?.version === version && now.state === state,
    )

  await push(first)
  await rolloutUntil(lab, 'level 3', 60, ({ level }) => level >= 3)
  const followed = await upgraded(lab, 'h2', 'start', '--image', channel, '--follow', '--poll-interval', '5s')
  expect(followed).toContain(`Following ${channel}.`)
  const poller = (await polled('The channel has image 1.')).poller!.name
  const before = requestsOfNodes().length

  await push(imageIn(images, '9'), generateKeyPairSync('ed25519').privateKey)
  expect(await polled('no image key of this site has signed it')).toMatchObject({ image: { version: '1' } })
  const address = address4Of(lab.hosts.find(({ name }) => name === poller)!.index)
  expect([
    ...new Set(
      requestsOfNodes()
        .slice(before)
        .map(({ from }) => from),
    ),
  ]).toEqual([address])

  // Half of an image's 4 MiB is in the running one.
  await push(imageIn(images, '2'))
  await reaches('2', 'done')
  expect(names.map((name) => versionOn(lab, name))).toEqual(names.map(() => '2'))
  const asked = requestsOfNodes().slice(before)
  const mebibytes = (some: typeof asked): number => some.reduce((sum, { bytes }) => sum + bytes, 0) / 2 ** 20
  expect(mebibytes(asked)).toSatisfy((size: number) => size > 2 && size < 3)
  // While the poller is offline, the next node may read the tag, but it has no reason to download the image.
  expect(mebibytes(asked.filter(({ from }) => from !== address))).toBeLessThan(0.1)

  await push(first)
  await polled('it is not newer than 2')

  await upgraded(lab, 'h1', 'abort')
  expect(await rolloutUntil(lab, 'it is aborted', 20, () => true)).not.toHaveProperty('channel')
  const starts = startsOf(lab)
  await push(imageIn(images, '3'))
  const afterAbort = requestsOfNodes().length
  await sleep(12_000)
  expect(requestsOfNodes()).toHaveLength(afterAbort)
  expect(startsOf(lab)).toEqual(starts)

  // Without a channel, the node that gets the command pulls the image for all.
  await upgraded(lab, 'h2', 'start', '--image', channel, '--no-wait')
  await reaches('3', 'done')
  expect([
    ...new Set(
      requestsOfNodes()
        .slice(afterAbort)
        .map(({ from }) => from),
    ),
  ]).toEqual([address4Of(2)])
}
