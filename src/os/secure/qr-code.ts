// QR codes (ISO/IEC 18004) of the one kind that a recovery code needs: version 4, level L, alphanumeric. It has a single
// block, and fits a screen of 25 rows. The data is random, so one mask is as good as another.

const size = 33
const [dataBytes, correctionBytes] = [80, 20]
/** Level L and mask 0, with their BCH code. */
const formatBits = 0x77c4

/** The rows of the code for a text of digits and capital letters. True is dark. */
export function qrModules(text: string): readonly (readonly boolean[])[] {
  if (!/^[0-9A-Z]{1,114}$/.test(text)) throw new RangeError('the text does not fit a QR code of version 4')
  const rows = Array.from({ length: size }, (_, y) => Array.from({ length: size }, (_, x) => patternAt(x, y)))
  for (let bit = 0; bit < 15; bit++) {
    const isDark = ((formatBits >> bit) & 1) === 1
    rows[bit < 6 ? bit : bit < 8 ? bit + 1 : size - 15 + bit]![8] = isDark
    rows[8]![bit < 8 ? size - 1 - bit : bit === 8 ? 7 : 14 - bit] = isDark
  }
  const data = codewordsOf(text)
  const bits = [...data, ...correctionOf(data)].map((byte) => binary(byte, 8)).join('')
  let next = 0
  // Up and down in pairs of columns, from the right, and past the timing pattern in column 6.
  for (let right = size - 1, isUpward = true; right > 0; right -= right === 8 ? 3 : 2, isUpward = !isUpward) {
    for (let step = 0; step < size; step++) {
      const y = isUpward ? size - 1 - step : step
      for (const x of [right, right - 1]) rows[y]![x] ??= (bits[next++] === '1') !== ((x + y) % 2 === 0)
    }
  }
  return rows.map((row) => row.map(Boolean))
}

/** The finder, alignment and timing patterns, and the dark module; undefined elsewhere. */
function patternAt(x: number, y: number): boolean | undefined {
  const ring = (centreX: number, centreY: number): number =>
    Math.max(Math.abs(x - centreX), Math.abs(y - centreY))
  const finder = Math.min(ring(3, 3), ring(size - 4, 3), ring(3, size - 4))
  if (finder <= 4) return finder !== 2 && finder !== 4
  const alignment = ring(size - 7, size - 7)
  if (alignment <= 2) return alignment !== 1
  if (x === 6 || y === 6) return (x + y) % 2 === 0
  return x === 8 && y === size - 8 ? true : undefined
}

function codewordsOf(text: string): readonly number[] {
  const pairs = text.match(/..?/g)!.map((pair) => {
    const value = pair.split('').reduce((sum, character) => 45 * sum + Number.parseInt(character, 36), 0)
    return binary(value, pair.length === 2 ? 11 : 6)
  })
  const bytes = `0010${binary(text.length, 9)}${pairs.join('')}0000`
    .match(/.{1,8}/g)!
    .map((bits) => Number.parseInt(bits.padEnd(8, '0'), 2))
  return Array.from(
    { length: dataBytes },
    (_, at) => bytes[at] ?? ((at - bytes.length) % 2 === 0 ? 0xec : 0x11),
  )
}

/** Reed-Solomon: the remainder of the data by (x - 1)(x - 2)(x - 4)… */
function correctionOf(data: readonly number[]): readonly number[] {
  let generator = [1]
  for (let root = 1; generator.length <= correctionBytes; root = multiply(root, 2))
    generator = [...generator, 0].map((each, at, all) => each ^ multiply(all[at - 1] ?? 0, root))
  let remainder: readonly number[] = []
  for (const byte of data) {
    const [first = 0, ...rest] = remainder
    remainder = generator.slice(1).map((each, at) => (rest[at] ?? 0) ^ multiply(each, byte ^ first))
  }
  return remainder
}

/** In GF(256), modulo x⁸ + x⁴ + x³ + x² + 1. */
function multiply(a: number, b: number): number {
  let product = 0
  for (let bit = 7; bit >= 0; bit--)
    product = (product << 1) ^ ((product >> 7) * 0x11d) ^ (((b >> bit) & 1) * a)
  return product
}

function binary(value: number, digits: number): string {
  return value.toString(2).padStart(digits, '0')
}
