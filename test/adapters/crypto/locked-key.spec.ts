// Proves that a key with a passphrase is opened by that one alone, that every damage is told from a wrong passphrase,
// and that no change of the passphrase can lose the key.
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  changePassphrase,
  operatorKeyFromSeed,
  readOperatorKey,
  writeOperatorKey,
} from '../../../src/adapters/crypto/operator-key.ts'
import { decodeBase32, encodeBase32 } from '../../../src/core/token/base-n.ts'
import { tokenPrimitives } from '../../../src/adapters/crypto.ts'

describe('an operator key with a passphrase', () => {
  const key = operatorKeyFromSeed(new Uint8Array(32).fill(7))
  const prefix = 'muster-operator-locked1-'
  let root: string
  let path: string
  /** Made once: each use of a passphrase takes a good part of a second. */
  let text: string
  beforeEach(async () => {
    root = mkdtempSync(join(tmpdir(), 'muster-locked-'))
    path = join(root, 'operator.key')
    if (text === undefined) await writeOperatorKey(path, key, 'Grüße an alle')
    else writeFileSync(path, text, { mode: 0o600 })
    text = readFileSync(path, 'utf8')
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  const open = async (passphrase: string): Promise<unknown> =>
    (await readOperatorKey(path)).open(() => Promise.resolve(passphrase))

  it('is one line for its owner alone, which only the passphrase opens', async () => {
    expect(statSync(path).mode & 0o777).toBe(0o600)
    expect(text).toMatch(/^muster-operator-locked1-[a-z2-7]+\n$/)
    const bytes = decodeBase32(text.trim().slice(prefix.length))!
    expect(Buffer.from(bytes).includes(Buffer.alloc(32, 7)), 'the seed lies open').toBe(false)
    expect(await readOperatorKey(path)).toMatchObject({ publicKey: key.publicKey, isLocked: true })
    expect(await open('Grüße an alle')).toEqual(key)
    // Another keyboard writes ü as u and two dots.
    expect(await open('Grüße an alle'.normalize('NFD'))).toEqual(key)
    await expect(open('Grüsse an alle')).rejects.toMatchObject({
      code: 'ERR_PASSPHRASE',
      message: `The passphrase for ${path} cannot be used: it is incorrect.`,
    })
  })

  it('with a typing error is refused before the passphrase is asked for', async () => {
    const line = text.trim()
    for (let at = 0; at < line.length; at += 1) {
      writeFileSync(path, line.slice(0, at) + (line[at] === 'q' ? 'r' : 'q') + line.slice(at + 1))
      await expect(readOperatorKey(path)).rejects.toMatchObject({ code: 'ERR_OPERATOR_KEY' })
    }
    writeFileSync(path, line.slice(0, -3))
    await expect(readOperatorKey(path)).rejects.toThrow('it is truncated')
  })

  it('cannot name another public key, or a cost that exhausts the machine, even with a right checksum', async () => {
    const sealed = decodeBase32(text.trim().slice(prefix.length))!.slice(0, -5)
    const write = (bytes: Uint8Array): void => {
      const check = tokenPrimitives.sha256(Buffer.concat([Buffer.from(prefix), bytes])).subarray(0, 5)
      writeFileSync(path, prefix + encodeBase32(Buffer.concat([bytes, check])))
    }
    write(sealed.with(19, sealed[19]! ^ 1))
    await expect(open('Grüße an alle')).rejects.toMatchObject({ code: 'ERR_PASSPHRASE' })
    for (const [at, value] of [
      [0, 30],
      [0, 0],
      [1, 0],
      [1, 255],
      [2, 0],
    ] as const) {
      write(sealed.with(at, value))
      await expect(readOperatorKey(path)).rejects.toThrow('require a newer version')
    }
    write(sealed)
    expect(readFileSync(path, 'utf8')).toBe(text.trim())
  })

  it('gets another passphrase, or none, where it is, also behind a link', async () => {
    const link = join(root, 'link')
    symlinkSync('operator.key', link)
    await changePassphrase(link, key, 'shut sesame')
    expect(await open('shut sesame')).toEqual(key)
    // Even the same passphrase gives another text: no key of the cipher is used twice.
    const before = readFileSync(path, 'utf8')
    await changePassphrase(link, key, 'shut sesame')
    expect(readFileSync(path, 'utf8')).not.toBe(before)
    await changePassphrase(path, key, undefined)
    expect(readFileSync(link, 'utf8')).toBe(`${key.privateKeyText}\n`)
    expect(readdirSync(root).toSorted()).toEqual(['link', 'operator.key'])
    expect(statSync(path).mode & 0o777).toBe(0o600)
  })

  it('stays as it is where no other text can be written', async () => {
    // Something is in the way of the new file: root cannot write it either.
    mkdirSync(`${path}.muster-new`)
    await expect(changePassphrase(path, key, undefined)).rejects.toMatchObject({ code: 'ERR_OPERATOR_KEY' })
    expect(readFileSync(path, 'utf8')).toBe(text)
  })
})
