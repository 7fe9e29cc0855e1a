// Secrets travel through mails, chats and web pages, which wrap them, quote them and put invisible characters into them.
// None of that is in the alphabet of a token, a voucher or a key, and each has a checksum. So it is safe to drop.

/** A line break of a mail that was copied as its source, or of a JSON string. */
const softBreaks = /=\r?\n|\\[nr]/g

/** White space, invisible characters, and the signs that people and programs put around a word. */
const wrapping = /[\s\p{Cf}\p{Quotation_Mark}`<>|*,;]/gu

/** A pasted text as one word, with plain hyphens. */
export function pastedWord(text: string): string {
  return text
    .replaceAll(softBreaks, '')
    .replaceAll(wrapping, '')
    .replaceAll(/\p{Dash}/gu, '-')
}

/**
 * A pasted text of a form that begins with `muster` and has small letters only. What stands before it, such as the name
 * of a key, is dropped, and so are comments. Undefined if it has no such beginning.
 */
export function pastedOwnWord(text: string): string | undefined {
  const ownWord = (part: string): string | undefined =>
    /muster(-[a-z]+)*\d+-.*/i.exec(pastedWord(part))?.[0].toLowerCase()
  return ownWord(text.replaceAll(/(^|\s)#.*/g, '')) ?? ownWord(text)
}

/** What a text of muster is, for one that stands where another belongs. Undefined if it is none that is known here. */
export function kindOf(word: string): string | undefined {
  if (word.startsWith('bXVzdGVy')) return 'encoded in base64: decode it with `base64 -d`'
  if (word.startsWith('muster-operator')) return 'an operator key, which must not be stored on a node'
  if (word.startsWith('muster-voucher')) return 'a voucher'
  return /^muster\d+-/.test(word) ? 'a network token' : undefined
}

/** Names the first character that cannot belong to a word of base32, with its place. Undefined if all can. */
export function strangerIn(word: string, prefix: string): string | undefined {
  const at = word.slice(prefix.length).search(/[^a-z2-7]/)
  if (at === -1) return undefined
  const place = prefix.length + at
  const [character = ''] = word.slice(place)
  return `character ${place + 1}, \`${character}\`, is invalid: only letters and the digits 2 to 7 are allowed`
}
