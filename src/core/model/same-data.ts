type Plain = Readonly<Record<string, unknown>>

/** Whether two plain values are deeply equal. */
export function sameData(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (Array.isArray(a)) {
    if (!Array.isArray(b) || a.length !== b.length) return false
    for (let index = 0; index < a.length; index++) if (!sameData(a[index], b[index])) return false
    return true
  }
  if (Array.isArray(b)) return false
  // The loop below would also count the methods of a Buffer, which a signature may or may not be.
  if (a instanceof Uint8Array)
    return b instanceof Uint8Array && a.length === b.length && a.every((byte, index) => byte === b[index])
  const [left, right] = [a as Plain, b as Plain]
  // Counted without a list of keys: this runs in almost every turn.
  let surplus = 0
  for (const key in left) {
    if (!Object.hasOwn(right, key) || !sameData(left[key], right[key])) return false
    surplus -= 1
  }
  for (const _ in right) surplus += 1
  return surplus === 0
}
