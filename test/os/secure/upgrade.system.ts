// Proves that an upgrade writes only what the firmware will start and the TPM will unlock, and that keys are replaced without
// a boot that needs the recovery key, wherever the power fails. The TPM is a real swtpm.
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import type { SecureBootKeys } from '../../../src/os/image/secure-boot-keys.ts'
import type { BootSecurity } from '../../../src/os/install/admit-entry.ts'
import { admitEntry } from '../../../src/os/install/admit-entry.ts'
import { sealAgain } from '../../../src/os/install/boot-security.ts'
import type { DiskEncryption } from '../../../src/os/install/prepare-encryption.ts'
import { retireKeys } from '../../../src/os/install/retire-keys.ts'
import { upgradeImage } from '../../../src/os/install/upgrade-image.ts'
import { keyPaths, partitionNames } from '../../../src/os/model/layout.ts'
import { encodeRecords, noRecords, withBlessing } from '../../../src/os/model/records.ts'
import { eventTypes, variableEvent } from '../../../src/os/secure/event-log.ts'
import {
  certificateList,
  findEntry,
  holdsCertificate,
  readUpdate,
} from '../../../src/os/secure/firmware-keys.ts'
import { readToken } from '../../../src/os/secure/luks-header.ts'
import { keyFingerprint } from '../../../src/os/secure/tpm-policy.ts'
import type { MachineContent } from '../install/support/world.ts'
import { blankMachine, MemoryMachine } from '../install/support/world.ts'
import { Board } from './support/board.ts'
import { headerOf, installOn, prepareOn, regionNamed, securityOf } from './support/encrypted-machine.ts'
import type { SignedImage } from './support/signed-image.ts'
import { isSkipped, newKeys, note, signedImage } from './support/signed-image.ts'

describe.skipIf(isSkipped)(`an upgrade under Secure Boot${note}`, () => {
  const top = mkdtempSync(join(tmpdir(), 'muster-rotate-'))
  let owner: SecureBootKeys
  let next: SecureBootKeys
  let stranger: SecureBootKeys
  let board: Board
  let enrolled: Board['keys']
  let first: SignedImage
  let encryption: DiskEncryption
  let installed: MachineContent
  let machine: MemoryMachine
  let kept: { signers: readonly X509Certificate[] }
  const running = (image: SignedImage): BootSecurity => securityOf(board, machine, image, encryption, kept)
  const upgrade = (image: SignedImage, security = running(first)): ReturnType<typeof upgradeImage> =>
    upgradeImage(
      { ...machine.installed, security, image },
      {
        boot: { mode: 'installed', imageId: first.manifest.imageId, place: 'a' },
        architecture: 'x86_64',
        runningEpoch: 0,
        force: false,
        look: async () => null,
        onProgress: () => undefined,
      },
    )
  const opens = async (entry: Buffer, loader: Buffer, content = machine.content): Promise<boolean> => {
    await board.boot(entry, { loader })
    return (await board.unlock(headerOf(content))).key !== undefined
  }

  beforeAll(async () => {
    ;[owner, stranger] = await Promise.all([newKeys(join(top, 'owner')), newKeys(join(top, 'stranger'))])
    next = await newKeys(join(top, 'next'), join(top, 'owner'))
    board = new Board(join(top, 'board'), owner)
    enrolled = board.keys
    first = signedImage('1', owner)
    encryption = await prepareOn(board, first)
    machine = new MemoryMachine(blankMachine)
    await installOn(machine, first, encryption)
    const entries = new Map([
      ['muster_1.efi', first.entries.installed],
      ['muster-recovery.efi', first.entries.recovery],
    ])
    const records = encodeRecords(withBlessing(noRecords, first.manifest.imageId, 0))
    installed = { ...machine.content, entries, records }
  })
  beforeEach(async () => {
    Object.assign(board, { keys: enrolled, isSecure: true, onUpdate: () => undefined })
    machine = new MemoryMachine(installed)
    kept = { signers: [new X509Certificate(encryption.files[keyPaths.signers]!)] }
    await board.boot(first.entries.installed)
  })
  afterAll(async () => {
    await board.tpm.stop()
    rmSync(top, { recursive: true, force: true })
  })

  it("takes the owner's image without touching firmware or seals", async () => {
    expect(await upgrade(signedImage('2', owner))).toMatchObject({ changed: true, slot: 'b' })
    expect([board.keys, headerOf(machine.content).equals(headerOf(installed))]).toEqual([enrolled, true])
  })

  it('refuses before any write what would not boot or not unlock', async () => {
    const refusal = (image: SignedImage): Promise<unknown> =>
      upgrade(image).catch((error: Error & { code: string }) => `${error.code}: ${error.message}`)
    const refused = (text: string): unknown =>
      expect.stringMatching(new RegExp(`^ERR_IMAGE_SECURE_BOOT: .*${text}`))
    expect(await refusal(signedImage('2', undefined))).toEqual(refused('no valid Secure Boot signature'))
    expect(await refusal(signedImage('2', stranger))).toEqual(refused("not in the firmware's db"))
    // It says that it replaces other keys, but not this machine's.
    const pretender = await newKeys(join(top, 'pretender'), join(top, 'stranger'))
    expect(await refusal(signedImage('2', pretender))).toEqual(refused("not in the firmware's db"))
    expect(await refusal(signedImage('2', owner, { canUnlock: false }))).toEqual(
      refused('no signed measurement'),
    )
    board.keys = { ...enrolled, dbx: certificateList(owner.signer.certificate) }
    board.showKeys()
    expect(await refusal(signedImage('2', owner))).toEqual(refused('dbx revokes'))
    expect(machine.power.operations).toBe(0)
  })

  it('takes any image on a plain machine without Secure Boot, and only a signed one on an encrypted one', async () => {
    board.isSecure = false
    board.showKeys()
    for (const keys of [undefined, stranger, next]) {
      machine = new MemoryMachine(installed)
      await expect(upgrade(signedImage('2', keys))).rejects.toMatchObject({ code: 'ERR_IMAGE_SECURE_BOOT' })
      const plain = { ...running(first), encrypted: undefined }
      expect(await upgrade(signedImage('2', keys), plain)).toMatchObject({ changed: true })
    }
    expect(board.keys).toBe(enrolled)
  })

  it('keeps the old keys if it cannot tell what PCR 7 will be with the new ones', async () => {
    board.put('sys/kernel/security/tpm0/binary_bios_measurements', 'damaged')
    await expect(upgrade(signedImage('2', next))).rejects.toMatchObject({ code: 'ERR_TPM_SEAL' })
    expect([board.keys, machine.power.operations]).toEqual([enrolled, 0])
    await expect(sealAgain(running(first), true), 'ahead of a change').rejects.toMatchObject({
      code: 'ERR_TPM_SEAL',
    })
    // For the keys that it has, the current value is enough.
    await sealAgain(running(first))
    expect(await opens(first.entries.installed, first.loader)).toBe(true)
  })

  it('can be sealed ahead for an update of dbx, on a machine with a signed option ROM', async () => {
    const db = Buffer.concat([enrolled.db, certificateList(stranger.signer.certificate)])
    const event = variableEvent(eventTypes.authority, 'db', findEntry(db, stranger.signer.certificate.raw)!)
    board.keys = { ...enrolled, db }
    await board.boot(first.entries.installed, { event })
    board.keys = { ...board.keys, dbx: certificateList(next.signer.certificate) }
    board.showKeys()
    await sealAgain(running(first))
    await board.boot(first.entries.installed, { event })
    expect((await board.unlock(headerOf(machine.content))).said).toContain('unlocked (tpm)')
  })

  it("keeps the old keys if the new db lacks the certificate of the machine's option ROM", async () => {
    const second = signedImage('2', next)
    const db = Buffer.concat([enrolled.db, certificateList(stranger.signer.certificate)])
    const event = variableEvent(eventTypes.authority, 'db', findEntry(db, stranger.signer.certificate.raw)!)
    board.keys = { ...enrolled, db }
    await board.boot(first.entries.installed, { event })
    await upgrade(second)
    await board.boot(second.entries.installed, { event })
    for (const name of ['muster_1.efi', 'muster-recovery.efi']) await machine.entries.remove(name)
    const before = board.keys
    const loaders = { read: async () => second.loader, replace: async () => undefined }
    const said = await retireKeys({
      security: running(second),
      entries: machine.entries,
      loaders,
      loader: second.loader,
    })
    expect([said, board.keys]).toEqual([[expect.stringContaining('--trust')], before])
  })

  it('replaces the keys, unlocks at every step, and leaves the old keys nothing', async () => {
    const second = signedImage('2', next)
    /** What a power cut would leave, before and after each update of the firmware. */
    let moments: { keys: Board['keys']; content: MachineContent }[] = []
    board.onUpdate = () =>
      moments.push({ keys: board.keys, content: { ...installed, pages: new Map(machine.disk.content) } })
    const opensAtEachMoment = async (image: SignedImage): Promise<readonly boolean[]> => {
      const [last, results] = [board.keys, [] as boolean[]]
      for (const { keys, content } of moments) {
        board.keys = keys
        results.push(await opens(image.entries.installed, image.loader, content))
      }
      ;[board.keys, moments] = [last, []]
      return results
    }
    await upgrade(second)
    expect(await opensAtEachMoment(first)).toEqual([true, true])
    expect(await opens(first.entries.recovery, second.loader)).toBe(true)
    expect(await opens(second.entries.installed, first.loader)).toBe(true)

    const loaders = new Map<string, Uint8Array>()
    const retire = (): Promise<readonly string[]> =>
      retireKeys({
        security: running(second),
        entries: machine.entries,
        loaders: {
          read: async (path) => loaders.get(path) ?? first.loader,
          replace: async (path, program) => void loaders.set(path, program),
        },
        loader: second.loader,
      })
    expect(await retire()).toEqual([expect.stringMatching(/stays trusted for .*muster_1\.efi/)])
    expect(holdsCertificate(board.keys.db, owner.signer.certificate)).toBe(true)
    for (const name of ['muster_1.efi', 'muster-recovery.efi']) await machine.entries.remove(name)
    expect(await retire()).toEqual(['the previous Secure Boot keys are removed from the firmware'])
    expect(await retire()).toEqual([])
    expect([...loaders.values()].map((program) => program === second.loader)).toEqual([true, true])
    expect(await opensAtEachMoment(second)).toEqual(Array(6).fill(true))
    for (const name of ['PK', 'KEK', 'db'] as const)
      expect(board.keys[name]).toEqual(readUpdate(next.enrolment.get(`${name}.auth`)!).lists)
    expect(await opens(second.entries.installed, second.loader)).toBe(true)
    const seals = await readToken(machine.disk, regionNamed(partitionNames.config), 'muster-tpm2')
    expect(seals.map((seal) => seal.split(':')[0])).toEqual([keyFingerprint(next.signer.certificate)])
    await expect(admitEntry(running(second), first, 'installed.efi')).rejects.toThrow(
      "not in the firmware's db",
    )
  })
})
