// Proves that an unattended installer erases only the disk that its owner has confirmed, as it was shown: at the keyboard,
// or with a signature for that machine and disk.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { installerAccess } from '../../../src/components/announce.ts'
import { newOperatorKey, signRequest, tokenOf, tokenPrimitives } from '../../../src/components/keys.ts'
import type { ErasableDisk } from '../../../src/core/model/installer.ts'
import { eraseClaim } from '../../../src/core/model/installer.ts'
import { keysOf } from '../../../src/core/token/key-schedule.ts'
import { ErasePrompt } from '../../../src/os/boot/erase-prompt.ts'
import { InstallProgressFile } from '../../../src/os/boot/install-progress.ts'
import { fakeImage } from './support/fake-image.ts'
import { insertMedia, pathOf, probedFacts, writeMagic } from './support/media.ts'
import { blankMachine, MemoryMachine } from './support/world.ts'

const image = fakeImage({ version: '1' })
const offered = (id: string): ErasableDisk => ({ id, path: `/dev/${id}`, hardware: '', content: 'ext4' })

async function usedDisk(): Promise<MemoryMachine> {
  const machine = new MemoryMachine(blankMachine)
  await writeMagic(machine.disk, 'ext4')
  return machine
}

it('asks again if the disk has changed since it was shown, and leaves the other one alone', async () => {
  const [first, second] = [await usedDisk(), await usedDisk()]
  const shown: string[] = []
  const { outcome } = await insertMedia([first, second], {
    image,
    askToErase: async (_, [, disk]) => {
      if (shown.push(disk!.content) === 1) return undefined
      await writeMagic(second.disk, 'iso9660')
      return disk!.id
    },
  })
  expect(shown).toEqual(['ext4', 'ext4', 'ext4, iso9660'])
  expect(outcome).toMatchObject({ kind: 'installed', disk: pathOf(1) })
  expect(probedFacts(first.disk, pathOf(0))).toMatchObject({ signatures: ['ext4'], table: '' })
})

it.each([{ device: pathOf(1) }, { disk: { serial: 'vdb' } }])(
  'offers only what %j selects',
  async (block) => {
    const { outcome } = await insertMedia([await usedDisk(), await usedDisk()], {
      image,
      block,
      askToErase: async (_, [disk]) => disk!.id,
    })
    expect(outcome.disk).toBe(pathOf(1))
  },
)

it.each([
  ['\r\ry\rerase 2\rerase', ['a'], []],
  ['erasx\u007Fe\r', ['a'], ['a']],
  ['erase\rerase 0\rERASE 2\r', ['a', 'b'], ['b']],
])('takes the keys %j for the disks %j', (keys, ids, expected) => {
  const confirmed: string[] = []
  const prompt = new ErasePrompt({
    tty: undefined,
    onTyped: () => undefined,
    onConfirmed: ({ id }) => confirmed.push(id),
  })
  prompt.offer(ids.map(offered))
  prompt.press(keys)
  prompt.offer([offered('other')])
  prompt.press('\r')
  expect(confirmed).toEqual(expected)
})

it('takes a signature only of the operator, for this machine and a disk that it asks about', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-erase-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const { token, operatorKey } = newNetwork({ name: 'shop' })
  const seed = randomBytes(32)
  const { respond } = installerAccess(root, tokenOf(token), seed)
  const signed = (disk: string, machine = seed, key = operatorKey) => ({
    disk,
    proof: signRequest(
      key.privateKeyText,
      eraseClaim(keysOf(tokenOf(token), tokenPrimitives).networkId, identityFromSeed(machine).nodeId, disk),
      'muster/erase/1',
    ),
  })
  const answer = new InstallProgressFile(root).ask(
    'full',
    ['a', 'b'].map(offered),
    new AbortController().signal,
  )
  expect(respond(signed('b'))).toMatchObject({ state: 'stopped' })
  for (const wrong of [
    signed('a', randomBytes(32)),
    signed('a', seed, newOperatorKey()),
    { ...signed('b'), disk: 'a' },
  ])
    expect(respond(wrong)).toContain('not signed for this machine and disk')
  expect(respond(signed('c'))).toContain('not waiting')
  expect(await answer).toBe('b')
  expect(respond(signed('b'))).toContain('not waiting')
})

it.each([
  ['', 0],
  ['the volume shop/db', 2],
])('waits for the owner only if `reinstall: wipe` would erase a volume: %j', async (unsaved, times) => {
  const machine = new MemoryMachine(blankMachine)
  await insertMedia([machine], { image })
  const shown: string[] = []
  const { outcome } = await insertMedia([machine], {
    image: fakeImage({ version: '2' }),
    block: { reinstall: 'wipe' },
    unsavedOn: async () => unsaved,
    askToErase: async (_, [disk]) => (shown.push(disk!.content) === 1 ? undefined : disk!.id),
    beforeErasing: async (_, isConfirmed) => expect(isConfirmed).toBe(times > 0),
  })
  expect([outcome.kind, shown.filter((one) => one.endsWith(unsaved)).length]).toEqual(['installed', times])
})
