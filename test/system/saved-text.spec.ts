// Proves that a text is the same however an editor has saved it, and that bytes which are no text are named.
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
    ['UTF-16 without a mark', Buffer.from(text, 'utf16le')],
    ['UTF-16, the other way round', bigEndian(marked)],
    ['UTF-16, the other way round without a mark', bigEndian(text)],
    ['with line ends of Windows', Buffer.from(text.replaceAll('\n', '\r\n'))],
    ['with line ends of old Macs', Buffer.from(text.replaceAll('\n', '\r'))],
    ['with the end mark of DOS', Buffer.from(`${text}\x1a`)],
    ['padded with zeroes', Buffer.from(`${text}\0\0\0\0`)],
  ])('is read: %s', (_, bytes) => expect(savedText(bytes)).toEqual({ text }))

  it('of an old Windows editor is read, and its reader is told', () => {
    const old = Buffer.from('a: b\nname: M\xfcller \x80\x96\n', 'latin1')
    expect(savedText(old)).toMatchObject({
      text: 'a: b\nname: Müller €–\n',
      remark: { severity: 'warning', line: 2, message: expect.stringContaining('Windows-1252') },
    })
    const { config, diagnostics } = readConfig([{ path: 'a.yaml', ...savedText(old) }])
    expect(config).toBeUndefined()
    expect(diagnostics.map(({ line, severity }) => `${line} ${severity}`)).toContain('2 warning')
  })
})

describe('bytes that are no text', () => {
  it.each<[string, Uint8Array, string]>([
    ['an archive', Uint8Array.of(0x1f, 0x8b, 8, 0, 0), 'gzip'],
    ['a document', Buffer.from('{\\rtf1\\ansi hostname: a}'), 'word processor'],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'UTF-32'],
    [
      'two encodings in one file',
      Buffer.concat([Buffer.from(text), Buffer.from(text, 'utf16le')]),
      'encodings',
    ],
    ['a code page of DOS', Buffer.from('name: M\x81ller\n', 'latin1'), 'encodings'],
  ])('are named: %s', (_, bytes, word) => {
    const message = expect.stringContaining(word) as string
    expect(savedText(bytes)).toMatchObject({ text: '', remark: { severity: 'error', message } })
    expect(() => textOfBytes('a.yaml', bytes)).toThrow(word)
    expect(readConfig([{ path: 'a.yaml', ...savedText(bytes) }])).toMatchObject({
      diagnostics: [{ severity: 'error', file: 'a.yaml', line: 1, message }],
    })
  })
})
