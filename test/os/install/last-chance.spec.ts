// Proves that the recovery gives an image that power cuts kept from proving itself one more try, and only one.
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import type { ImageRecords } from '../../../src/os/model/records.ts'
import {
  encodeRecords,
  noRecords,
  withBlessing,
  withFailure,
  withTrial,
} from '../../../src/os/model/records.ts'
import type { Firmware } from '../../../src/os/ports.ts'
import { beginBoot } from '../../../src/os/install/running.ts'
import { fakeImage } from './support/fake-image.ts'

const image = fakeImage({ version: '1' })
const { imageId } = image.manifest
const firmware: Partial<Firmware> = { readCounter: async () => 0 }
const installer = { ...createInstaller(), firmware: firmware as Firmware }
const onTrial = withTrial(noRecords, { imageId, version: '1', from: '' }, null)

let root: string
const entries = (): string => join(root, 'efi/EFI/Linux')
const write = (path: string, content: string | Uint8Array): void => {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
}
/** Starts the recovery with an image whose tries are counted like this. Returns its name afterwards. */
const recover = async (tries: string, records: ImageRecords = onTrial): Promise<[boolean, string]> => {
  const [before = ''] = readdirSync(entries())
  renameSync(join(entries(), before), join(entries(), `muster_1+${tries}.efi`))
  write('config/images.json', encodeRecords(records))
  const { restart } = await beginBoot(root, installer)
  return [restart, readdirSync(entries()).join()]
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'muster-last-chance-'))
  write('run/muster/boot.json', JSON.stringify({ mode: 'recovery', imageId, disk: '/dev/x', partition: 'x' }))
  write('efi/EFI/Linux/muster_1.efi', image.files['installed.efi'])
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it('an image that has used up its tries is tried once more', async () => {
  expect(await recover('0-3')).toEqual([true, 'muster_1+1-3.efi'])
  expect(await recover('0-4')).toEqual([false, 'muster_1+0-4.efi'])
})

it('but not one that was found to be bad, nor beside one that was good', async () => {
  for (const records of [withFailure(onTrial, 'no peer was seen'), withBlessing(onTrial, 'another', 1)])
    expect(await recover('0-3', records)).toEqual([false, 'muster_1+0-3.efi'])
})
