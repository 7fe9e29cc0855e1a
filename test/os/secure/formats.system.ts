// Proves that muster's signatures and sealed keys are those of other programs: sbsigntool and age.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { base32crockford } from '@scure/base'
import { Decrypter, Encrypter, Stanza } from 'age-encryption'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ageIdentity } from '../../../src/adapters/backups/age-keys.ts'
import { parseOperatorKey } from '../../../src/adapters/crypto/operator-key.ts'
import { newOperatorKey } from '../../../src/client/operator.ts'
import { readMicrosoftCertificates } from '../../../src/os/image/microsoft-certificates.ts'
import type { SecureBootKeys } from '../../../src/os/image/secure-boot-keys.ts'
import { makeSecureBootKeys, readSecureBootKeys } from '../../../src/os/image/secure-boot-keys.ts'
import { signProgram, verifiedSignature } from '../../../src/os/secure/authenticode.ts'
import { holdsCertificate, readUpdate } from '../../../src/os/secure/firmware-keys.ts'
import { encodeImageTrust, parseImageTrust } from '../../../src/os/secure/image-trust.ts'
import { newRecoveryKey, openRecoveryCode, sealRecoveryKey } from '../../../src/os/secure/recovery-key.ts'
import { isSkipped, newKeys, note, signedImage } from './support/signed-image.ts'

const top = mkdtempSync(join(tmpdir(), 'muster-formats-'))
const at = (name: string): string => join(top, name)
afterAll(() => rmSync(top, { recursive: true, force: true }))

describe.skipIf(isSkipped)(`the keys of Secure Boot${note}`, () => {
  let keys: SecureBootKeys
  beforeAll(async () => {
    keys = await newKeys(at('keys'))
    writeFileSync(at('db.pem'), keys.signer.certificate.toString())
  })

  it('sign programs as sbverify expects, with the same bytes each time', () => {
    const { entries, loader } = signedImage('1', keys)
    for (const program of [loader, ...Object.values(entries)]) {
      writeFileSync(at('program'), program)
      expect(spawnSync('sbverify', ['--cert', at('db.pem'), at('program')]).status).toBe(0)
      expect(signProgram(program, keys.signer).equals(program)).toBe(true)
    }
  })

  it("verify sbsign's signature, and none of a changed program", () => {
    writeFileSync(at('plain'), signedImage('1', undefined).entries.installed)
    const words = ['--key', at('keys/db.key'), '--cert', at('db.pem'), '--output', at('signed'), at('plain')]
    execFileSync('sbsign', words, { stdio: 'ignore' })
    const signed = readFileSync(at('signed'))
    expect(verifiedSignature(signed)?.signer.raw).toEqual(keys.signer.certificate.raw)
    for (const offset of [2, signed.indexOf('panic=5'), signed.length - 20]) {
      const changed = Buffer.from(signed)
      changed[offset]! ^= 1
      expect(verifiedSignature(changed)).toBeUndefined()
    }
    for (const length of [0, 100, signed.length - 8])
      expect(verifiedSignature(signed.subarray(0, length))).toBeUndefined()
  })

  it('are private, are never overwritten, and keep other certificates trusted', async () => {
    expect(readdirSync(at('keys')).filter((name) => statSync(at(`keys/${name}`)).mode & 0o077)).toEqual([])
    await expect(newKeys(at('keys'))).rejects.toThrow('already exists')
    await expect(newKeys(at('lost'), at('missing'))).rejects.toMatchObject({ code: 'ERR_SECURE_BOOT_KEYS' })
    expect(existsSync(at('lost'))).toBe(false)
    const other = keys.signer.certificate
    const microsoft = async () => ({ KEK: [other], db: [] })
    await makeSecureBootKeys(at('next'), {
      name: 'n',
      microsoft,
      trusted: [at('db.pem')],
      replaces: at('keys'),
    })
    for (const name of ['PK.key', 'KEK.key']) rmSync(at(`next/${name}`))
    const { enrolment, trust, addition } = readSecureBootKeys(at('next'))
    const holds = [...enrolment.values()].map((update) => holdsCertificate(readUpdate(update).lists, other))
    expect(holds).toEqual([false, true, true])
    // Firmware takes only an update that is later than the one before.
    const times = [keys.enrolment.get('db.auth')!, addition!, enrolment.get('db.auth')!].map((each) =>
      Number(readUpdate(each).time),
    )
    expect([...new Set(times)].toSorted((a, b) => a - b)).toEqual(times)
    expect(parseImageTrust(encodeImageTrust(trust)).replaces?.updates).toEqual(trust.replaces?.updates)
  })

  it("take no other certificate for Microsoft's", () => {
    expect(() => readMicrosoftCertificates(top)).toThrow(/lacks .*Microsoft Option ROM UEFI CA 2023/)
  })
})

describe('a recovery code', () => {
  const operator = newOperatorKey()
  const { seed } = parseOperatorKey(operator.privateKeyText)

  it('opens with its operator key, however it was copied, and not with a typo or another key', () => {
    const key = newRecoveryKey()
    expect(key).toMatch(/^(\d{5}-){7}\d{5}$/)
    const code = sealRecoveryKey(key, operator.publicKey)
    const copied = code.toLowerCase().replaceAll('0', 'o').replaceAll(/.{8}/g, '$& \n')
    expect([code, copied].map((text) => openRecoveryCode(text, seed))).toEqual([key, key])
    const typo = `${code.slice(0, 70)}${code[70] === 'A' ? 'B' : 'A'}${code.slice(71)}`
    for (const text of [typo, code.slice(1), '']) expect(openRecoveryCode(text, seed)).toBeUndefined()
    expect(openRecoveryCode(code, parseOperatorKey(newOperatorKey().privateKeyText).seed)).toBeUndefined()
  })

  it('is a stanza of age', async () => {
    const encrypter = new Encrypter()
    // age wraps the key of this file, as if it were a recovery key.
    encrypter.addRecipient({
      wrapFileKey: (fileKey) => {
        const groups = Array.from({ length: 8 }, (_, index) => Buffer.from(fileKey).readUInt16BE(2 * index))
        const bytes = Buffer.from(
          base32crockford.decode(sealRecoveryKey(groups.join('-'), operator.publicKey)),
        )
        return [new Stanza(['X25519', bytes.toString('base64', 0, 32).replace('=', '')], bytes.subarray(32))]
      },
    })
    const decrypter = new Decrypter()
    decrypter.addIdentity(ageIdentity(seed))
    expect(await decrypter.decrypt(await encrypter.encrypt('text'), 'text')).toBe('text')
  })
})
