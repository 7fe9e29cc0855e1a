// Proves that keys survive editors and CI secrets, and that an error says what a file has instead of a key.
import { generateKeyPairSync, sign } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { operatorKeyFromSeed, parseOperatorKey } from '../../src/adapters/crypto/operator-key.ts'
import { readImageKeys } from '../../src/os/disk/image-keys.ts'
import { signingKey } from '../../src/os/image/signing.ts'

const { privateKey, publicKey } = generateKeyPairSync('ed25519')
const pkcs8 = { type: 'pkcs8', format: 'pem' } as const
const privatePem = String(privateKey.export(pkcs8))
const publicPem = String(publicKey.export({ type: 'spki', format: 'pem' }))
const directory = mkdtempSync(join(tmpdir(), 'muster-keys-'))
afterAll(() => rmSync(directory, { recursive: true }))

function saved(content: string | Buffer): string {
  writeFileSync(join(directory, 'key'), content)
  return join(directory, 'key')
}

it.each<[string, (pem: string) => string | Buffer]>([
  ['on one line', (pem) => pem.replaceAll('\n', ' ')],
  ['without line breaks', (pem) => pem.replaceAll('\n', '')],
  ['as a JSON string', (pem) => JSON.stringify(pem)],
  ['indented', (pem) => pem.replaceAll(/^/gm, '  ')],
  ['in base64', btoa],
  ['in UTF-16', (pem) => Buffer.from(`\uFEFF${pem}`, 'utf16le')],
  ['from a word processor', (pem) => pem.replaceAll('--', '—').replaceAll(' ', '\u00A0')],
])('reads both halves of an image key %s', async (_, change) => {
  expect(signingKey(saved(change(privatePem)), false).publicPem).toBe(publicPem)
  const verify = await readImageKeys([saved(change(publicPem))])
  expect(verify(Buffer.of(1), sign(null, Buffer.of(1), privateKey))).toBe(true)
})

it('reads a key in DER, and one without its first and last line', () => {
  for (const content of [privateKey.export({ ...pkcs8, format: 'der' }), privatePem.split('\n')[1]!])
    expect(signingKey(saved(content), false).publicPem).toBe(publicPem)
})

it.each([
  ['is empty', '\n'],
  ['contains a path', '/builds/os.tmp/KEY\n'],
  ['is truncated', privatePem.slice(0, 50)],
  ['is a public key', publicPem],
  ['has a passphrase', privateKey.export({ ...pkcs8, cipher: 'aes-256-cbc', passphrase: 'secret' })],
])('says that a key file %s', (fault, content) => {
  expect(() => signingKey(saved(content), false)).toThrow(`it ${fault}`)
})

it('reads an operator key among comments or from JSON, and recognises one in base64', () => {
  const [key = '', other] = [1, 2].map((byte) => operatorKeyFromSeed(Buffer.alloc(32, byte)).privateKeyText)
  for (const text of [JSON.stringify(`${key}\n`), `# ${other}\n${key} # north\n`])
    expect(parseOperatorKey(text).privateKeyText).toBe(key)
  expect(() => parseOperatorKey(btoa(key))).toThrow('encoded in base64')
})
