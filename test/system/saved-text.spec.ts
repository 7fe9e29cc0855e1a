// Proves that a text is the same however an editor has saved it, and that bytes which are no text are named.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { readConfig } from '../../src/config/index.ts'
import { savedText, textOfBytes } from '../../src/system/saved-text.ts'

const text = '#cloud-config\nhostname: node1\n'
const marked = `\uFEFF${text}`
const bigEndian = (plain: string): Buffer => Buffer.from(plain, 'utf16le').swap16()

describe('a text', () => {
  it.each<[string, Uint8Array]>([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a mark', Buffer.from(marked)],
    ['UTF-16 of Windows, as PowerShell 5 writes it', Buffer.from(marked, 'utf16le')],
    ['UTF-16, the other way round', bigEndian(marked)],
    ['with line ends of Windows', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['with line ends of old Macs', Buffer.from(text.replaceAll('\n', '\r'))],
    ['with the end mark of DOS', Buffer.from(`${text}\x1a`)],
    ['padded with zeroes', Buffer.from(`${text}\0\0\0\0`)],
  ])('is read: %s', (_, bytes) => expect(savedText(bytes)).toEqual({ text }))

  it('in valid UTF-8 is never taken for something else, however short it is', () => {
    const [ascii, any] = [fc.string(), fc.string({ unit: 'binary', maxLength: 2 })]
    const rare = fc.oneof(any, fc.constantFrom('ü', '€', '\uFFFD', '\x1b$B', '+AGE-'))
    const texts = fc.tuple(fc.constantFrom('', text), ascii, rare, ascii).map((parts) => parts.join(''))
    fc.assert(
      fc.property(texts, (written) => {
        fc.pre(!['\0', '\r', '\x1a', '\uFEFF'].some((mark) => written.includes(mark)))
        expect(savedText(Buffer.from(written))).toEqual({ text: written })
      }),
      { numRuns: 500 },
    )
  })

  it('in an old code page may lose characters in a comment, but never in a value', () => {
    const old = (line: string): Buffer => Buffer.from(`${text}${line}\n`, 'latin1')
    const found = (line: string): readonly string[] =>
      readConfig([{ path: 'a.yaml', ...savedText(old(line)) }])
        .diagnostics.filter(({ message }) => message.includes('UTF-8'))
        .map(({ line: at, severity }) => `${at} ${severity}`)
    expect(found('# M\xfcller')).toEqual(['3 warning'])
    expect(found('users: [{ name: a, passwd: M\xfcller }]')).toContain('3 error')
    expect(() => textOfBytes('a.env', old('M\xfcller'))).toThrow('not in UTF-8: line 3')
  })
})

describe('bytes that are no text', () => {
  it.each<[string, Uint8Array, string]>([
    ['an archive', Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0, 3), 'compressed'],
    ['a document', Buffer.from('{\\rtf1\\ansi hostname: a}'), 'word processor'],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'another encoding'],
    ['UTF-16 without a mark', Buffer.from(text, 'utf16le'), 'another encoding'],
    [
      'two encodings in one file',
      Buffer.concat([Buffer.from(text), Buffer.from(text, 'utf16le')]),
      'another encoding',
    ],
  ])('are named: %s', (_, bytes, word) => {
    const message = expect.stringContaining(word) as string
    expect(savedText(bytes)).toMatchObject({ text: '', remark: { severity: 'error', message } })
    expect(() => textOfBytes('a.yaml', bytes)).toThrow(word)
    expect(readConfig([{ path: 'a.yaml', ...savedText(bytes) }])).toMatchObject({
      diagnostics: [{ severity: 'error', file: 'a.yaml', line: 1, message }],
    })
  })
})
