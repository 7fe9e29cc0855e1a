/** Whether tests run all their seeds and power cuts, as in `npm run test:area`. Otherwise they run a sample. */
export const isExhaustive: boolean = process.env['MUSTER_TEST_EXHAUSTIVE'] === '1'

/** One in `every` of the cases, always the same ones for one `offset`. All of them in an exhaustive run. */
export function sample<T>(cases: readonly T[], every: number, offset = 0): readonly T[] {
  return cases.filter((_, index) => isExhaustive || index % every === offset % every)
}
