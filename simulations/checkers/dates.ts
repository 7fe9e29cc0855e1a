import type { World } from '../world/world.ts'

const hourMs = 3_600_000
const toleranceMs = 10_000

/** L11: what is still wrong with the time of a machine whose k3s says that it is ready. */
export function wrongDate({ wallClocks, machines }: World, index: number): string | undefined {
  if (wallClocks === undefined) return undefined
  const { dates } = wallClocks
  const apartMs = (other: number): number => Math.abs(wallClocks.wallMs(other) - wallClocks.wallMs(index))
  const other = machines.find(
    (one) => one.isOn && !wallClocks.standsAlone(one) && apartMs(one.index) > toleranceMs,
  )
  if (other !== undefined) return `its clock differs from that of machine ${other.index}`
  if (!dates.works(index)) return 'its certificate is invalid'
  return dates.stepMs(index) < -hourMs ? 'the tokens of its pods are not valid yet' : undefined
}
