// Proves who gets the key of an encrypted disk: the installer seals it to a real swtpm, and the initrd's own script asks for it
// after every kind of boot. Real cryptsetup makes the header, and checks the recovery key.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { parseOperatorKey } from '../../../src/adapters/crypto/operator-key.ts'
import type { SecureBootKeys } from '../../../src/os/image/secure-boot-keys.ts'
import { sealAgain } from '../../../src/os/install/boot-security.ts'
import type { DiskEncryption } from '../../../src/os/install/prepare-encryption.ts'
import { keyPaths } from '../../../src/os/model/layout.ts'
import { sectionContent } from '../../../src/os/model/pe.ts'
import { signProgram } from '../../../src/os/secure/authenticode.ts'
import { certificateList } from '../../../src/os/secure/firmware-keys.ts'
import { withTokens } from '../../../src/os/secure/luks-header.ts'
import { openRecoveryCode, recoveryItems } from '../../../src/os/secure/recovery-key.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import type { MachineContent } from '../install/support/world.ts'
import { blankMachine, cutEverywhere, MemoryMachine } from '../install/support/world.ts'
import { Board } from './support/board.ts'
import { configFiles, headerOf, installOn, prepareOn, securityOf, site } from './support/encrypted-machine.ts'
import type { SignedImage } from './support/signed-image.ts'
import { isSkipped, newKeys, note, signedImage } from './support/signed-image.ts'

/** What zbar reads from these lines, drawn in cells of 8 by 16 pixels as on the kernel's console. */
function scanned(lines: readonly string[], path: string): string {
  const half = (line: string, lit: string): string =>
    line
      .padEnd(80)
      .replaceAll(/./g, (cell) => (lit.includes(cell) ? '0 ' : '1 ').repeat(8))
      .repeat(8)
  writeFileSync(
    path,
    `P1 640 ${16 * lines.length}\n${lines.map((line) => half(line, '█▀') + half(line, '█▄')).join('\n')}\n`,
  )
  return execFileSync('zbarimg', ['--quiet', '--raw', '--nodbus', '-Sdisable', '-Sqr.enable', path], {
    encoding: 'utf8',
  }).trim()
}

describe.skipIf(isSkipped)(`an encrypted disk${note}`, () => {
  const top = mkdtempSync(join(tmpdir(), 'muster-unlock-'))
  let owner: SecureBootKeys
  let stranger: SecureBootKeys
  let board: Board
  let enrolled: Board['keys']
  let image: SignedImage
  let encryption: DiskEncryption
  let disk: MachineContent
  let header: Buffer
  let recoveryKey = ''
  const entries = join(top, 'board/run/efi/EFI/Linux')
  const updateDbx = (): void =>
    void (board.keys = { ...enrolled, dbx: certificateList(stranger.signer.certificate) })

  beforeAll(async () => {
    ;[owner, stranger] = await Promise.all([newKeys(join(top, 'owner')), newKeys(join(top, 'stranger'))])
    board = new Board(join(top, 'board'), owner)
    enrolled = board.keys
    image = signedImage('1', owner)
    encryption = await prepareOn(board, image)
    recoveryKey = encryption.files[keyPaths.recovery]!.trim()
    const machine = new MemoryMachine(blankMachine)
    await installOn(machine, image, encryption)
    disk = machine.content
    header = headerOf(disk)
  })
  afterEach(() => {
    board.keys = enrolled
    board.isSecure = true
    rmSync(entries, { recursive: true, force: true })
  })
  afterAll(async () => {
    await board.tpm.stop()
    rmSync(top, { recursive: true, force: true })
  })

  it('opens for the installed image, a later one and the recovery, and only once in each boot', async () => {
    for (const entry of [
      image.entries.installed,
      signedImage('2', owner).entries.installed,
      image.entries.recovery,
    ]) {
      await board.boot(entry)
      const { key, said } = await board.unlock(header)
      expect(said).toBe('unlocking the disk\ndisk unlocked (tpm)\n')
      expect(configFiles(disk, key)?.map(({ path }) => path)).toContain('cloud-config/site.yaml')
    }
    expect(await board.unlock(header)).toMatchObject({
      key: undefined,
      said: expect.stringContaining('(PCR 11)'),
    })
  })

  it('has a key that never crosses the bus to the TPM in the clear', async () => {
    await board.boot(image.entries.installed)
    const { key } = await board.unlock(header)
    expect(board.tpm.traffic).toContain(Buffer.from('leave-initrd').toString('hex'))
    expect(board.tpm.traffic).not.toContain(key!.toString('hex', 0, 16))
  })

  it('stays locked for a thief who logs in on a plain partition in its place', async () => {
    await board.boot(image.entries.installed)
    expect(await board.unlock(Buffer.alloc(131_072))).toEqual({ table: undefined, key: undefined, said: '' })
    expect((await board.unlock(header)).key).toBeUndefined()
  })

  it('is decrypted with the same cipher whatever its header says', async () => {
    await board.boot(image.entries.installed)
    const forged = Buffer.from(
      header.toString('latin1').replaceAll('aes-xts-plain64', 'cipher_null-ecb'),
      'latin1',
    )
    const key = Buffer.from(encryption.config.key).toString('hex')
    expect((await board.unlock(forged)).table).toBe(
      `0 126976 crypt aes-xts-plain64 ${key} 0 /dev/vda5 4096 2 sector_size:4096 allow_discards`,
    )
  })

  it('is not opened while the TPM could still unseal', async () => {
    await board.boot(image.entries.installed)
    const before = 'tpm_send() { echo 80010000000a00000101; }'
    expect(await board.unlock(header, { before, typed: [recoveryKey] })).toMatchObject({ key: undefined })
    expect((await board.unlock(Buffer.alloc(131_072), { before })).said).toMatch(/^failed: the TPM does not/)
    // A plain machine without Secure Boot has nothing to lose.
    board.isSecure = false
    board.showKeys()
    expect((await board.unlock(Buffer.alloc(131_072), { before })).said).toBe('')
  })

  it('stays locked for the live system and a changed entry, even with the signature of the real one', async () => {
    const changed = Buffer.from(image.entries.installed)
    changed.write('panic=6', changed.indexOf('panic=5'))
    await expect(board.boot(changed)).rejects.toThrow('access denied')
    expect(sectionContent(image.entries.live, '.pcrsig')).toBeUndefined()
    for (const entry of [image.entries.live, signProgram(changed, owner.signer)]) {
      await board.boot(entry)
      board.put('extra/tpm2-pcr-signature.json', sectionContent(image.entries.installed, '.pcrsig')!)
      expect(await board.unlock(header)).toMatchObject({
        key: undefined,
        said: expect.stringContaining('(PCR 11)'),
      })
    }
  })

  it('stays locked if the command line has grown, and does not take its recovery key then', async () => {
    await board.boot(image.entries.installed, { appended: 'systemd.debug_shell' })
    const refused = await board.unlock(header, { typed: [recoveryKey] })
    expect(refused).toMatchObject({ key: undefined, said: expect.stringContaining('(PCR 12)') })
    // It is the TPM that refuses, not only the script.
    await board.boot(image.entries.installed, { appended: 'systemd.debug_shell' })
    board.put('sys/class/tpm/tpm0/pcr-sha256/12', '0'.repeat(64))
    expect((await board.unlock(header)).said).toContain('the TPM refuses to unseal')
  })

  it("stays locked without Secure Boot, or with a thief's key in the firmware", async () => {
    await board.boot(image.entries.installed)
    const pcr7 = await board.tpm.read(7)
    board.isSecure = false
    await board.boot(image.entries.installed)
    expect(await board.unlock(header)).toMatchObject({
      key: undefined,
      said: expect.stringContaining('Boot is off'),
    })
    board.isSecure = true
    board.keys = {
      ...enrolled,
      db: Buffer.concat([enrolled.db, certificateList(stranger.signer.certificate)]),
    }
    await board.boot(image.entries.installed, { loader: signedImage('1', stranger).loader })
    board.put('sys/class/tpm/tpm0/pcr-sha256/7', pcr7)
    expect((await board.unlock(header)).said).toContain('the TPM refuses to unseal')
  })

  it('needs the keys of the site on a new board, and then its recovery key once', async () => {
    const other = new Board(join(top, 'other'), stranger)
    try {
      await expect(other.boot(image.entries.installed)).rejects.toThrow('access denied')
      other.isSecure = false
      await other.boot(image.entries.installed)
      expect(await other.unlock(header, { typed: [recoveryKey] })).toMatchObject({
        key: encryption.config.key,
        said: expect.stringContaining('as on a new board'),
      })
      other.isSecure = true
      other.keys = enrolled
      await other.boot(image.entries.installed)
      const { key, said } = await other.unlock(header, { typed: [recoveryKey] })
      expect(said).toContain('the disk is locked: this is not the TPM that sealed the key')
      expect(key).toEqual(encryption.config.key)
      const machine = new MemoryMachine(disk)
      await sealAgain(securityOf(other, machine, image, encryption))
      await other.boot(image.entries.installed)
      expect((await other.unlock(headerOf(machine.content))).said).toContain('unlocked (tpm)')
    } finally {
      await other.tpm.stop()
    }
  })

  it('says that PCR 7 has changed, and shows a code from which the operator key gets the recovery key', async () => {
    updateDbx()
    await board.boot(image.entries.installed)
    const { key, said } = await board.unlock(header)
    expect(key).toBeUndefined()
    expect(said).toContain('is locked: the keys or revocations of Secure Boot have changed (PCR 7)')
    const code = /Code for the operator key \w{12}:\n(.*\n.*)/.exec(said)![1]!
    const opened = openRecoveryCode(code, parseOperatorKey(site.operatorKey.privateKeyText).seed)!
    const typed = [
      '',
      recoveryKey.replace(/\d$/, (digit) => String(9 - Number(digit))),
      opened.replaceAll('-', ' '),
    ]
    const second = await board.unlock(header, { typed })
    expect(second.said.match(/not the recovery key/g)).toHaveLength(2)
    expect(second.said).not.toContain(opened.slice(0, 5) + ' ' + opened.slice(6, 11))
    expect(second.key).toEqual(encryption.config.key)
    expect(readFileSync(join(board.root, 'run/muster/unlocked'), 'utf8')).toBe('recovery-key\n')
  })

  it('shows the code for each operator key as a QR code that fits a screen of 25 rows', async () => {
    updateDbx()
    await board.boot(image.entries.installed)
    // Fixed, since no scanner reads every picture.
    const codes = ['a', 'b'].map((key) => ({
      operator: key.repeat(64),
      code: sha256(key).repeat(2).toUpperCase().slice(0, 103),
    }))
    const shown = withTokens(header, { 'muster-recovery': recoveryItems('edge-1', codes) })
    for (const [typed, { code }] of [
      [[''], codes[1]!],
      [['', ''], codes[0]!],
    ] as const) {
      const { said } = await board.unlock(shown, { typed, before: 'consoles() { echo tty0; }' })
      expect(scanned(stripVTControlCharacters(said).split('\n').slice(-25), join(top, 'screen.pbm'))).toBe(
        code,
      )
    }
  })

  it('is not sealed again without Secure Boot', async () => {
    board.isSecure = false
    await board.boot(image.entries.installed)
    const sealing = sealAgain(securityOf(board, new MemoryMachine(disk), image, encryption))
    await expect(sealing).rejects.toThrow('cannot be sealed to the TPM: Secure Boot is off')
  })

  it('opens with its recovery key after a power cut at any write of sealing again, and by the TPM at the end', async () => {
    updateDbx()
    await board.boot(image.entries.installed)
    // The TPM's part is the same each time.
    const seals = new Map<string, ReturnType<Board['platform']['seal']>>()
    const platform: Board['platform'] = {
      ...board.platform,
      seal: (secret, policies) => {
        if (!seals.has(String(policies))) seals.set(String(policies), board.platform.seal(secret, policies))
        return seals.get(String(policies))!
      },
    }
    const seal = (machine: MemoryMachine): Promise<void> =>
      sealAgain({ ...securityOf(board, machine, image, encryption), platform })
    const headers = new Map<string, MachineContent>()
    const judge = async (content: MachineContent): Promise<undefined> =>
      void headers.set(headerOf(content).toString('hex', 0, 131_072), content)
    expect((await cutEverywhere({ content: disk, run: seal, judge })).failures).toEqual([])
    expect(headers.size).toBeGreaterThan(3)
    seals.clear()
    for (const content of headers.values()) {
      const typing = { typed: [recoveryKey], before: 'ask_tpm() { return 1; }' }
      expect((await board.unlock(headerOf(content), typing)).key).toEqual(encryption.config.key)
      // A second cut must not tear the only whole copy: sealing throws if it finds none.
      const again = await cutEverywhere({ content, run: seal, resume: seal, judge: async () => undefined })
      expect(again.failures).toEqual([])
    }
    const machine = new MemoryMachine([...headers.values()].at(-1)!)
    await seal(machine)
    await board.boot(image.entries.installed)
    expect((await board.unlock(headerOf(machine.content))).said).toContain('unlocked (tpm)')
  })

  describe('and the tries of a new image', () => {
    const tryNew = async (entry: Buffer, name: string, typed: readonly string[] = []): Promise<string> => {
      board.put('run/efi/EFI/Linux/muster_1.efi', image.entries.installed)
      board.put(`run/efi/EFI/Linux/${name}`, entry)
      await board.boot(entry)
      return (await board.unlock(header, { typed })).said
    }

    it.each([
      ['muster_2+2-1.efi', 'muster_2+3.efi'],
      ['muster_2+0-3.efi', 'muster_2+1-2.efi'],
    ])('a locked boot is none of them: %s', async (counted, returned) => {
      updateDbx()
      expect(await tryNew(signedImage('2', owner).entries.installed, counted)).toContain('rebooting')
      expect(readdirSync(entries)).toEqual(['muster_1.efi', returned])
    })

    it('a boot that goes on with the recovery key is one', async () => {
      updateDbx()
      await tryNew(signedImage('2', owner).entries.installed, 'muster_2+2-1.efi', [recoveryKey])
      expect(readdirSync(entries)).toEqual(['muster_1.efi', 'muster_2+2-1.efi'])
    })

    it('an image that cannot unlock what the good one can fails, so that the machine falls back', async () => {
      const { installed } = signedImage('2', owner, { canUnlock: false }).entries
      expect(await tryNew(installed, 'muster_2+2-1.efi')).toContain('failed: this boot entry is not signed')
      expect(readdirSync(entries)).toEqual(['muster_1.efi', 'muster_2+2-1.efi'])
      rmSync(join(entries, 'muster_1.efi'))
      expect((await board.unlock(header)).said).toContain('Recovery key: ')
    })
  })
})
