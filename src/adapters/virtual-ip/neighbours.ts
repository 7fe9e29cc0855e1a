import { sameIp } from '../../core/overlay/ip-bytes.ts'
import type { RunProgram } from '../../core/ports.ts'

/** What `ip -json neigh` prints, as far as we read it. */
export interface Neighbour {
  readonly dst?: string
  readonly dev?: string
  readonly lladdr?: string
}

/** The kernel's neighbour cache; empty if it cannot be read. */
export async function readNeighbours(run: RunProgram): Promise<readonly Neighbour[]> {
  const { exitCode, stdout } = await run(['ip', '-json', 'neigh', 'show'])
  return exitCode === 0 ? (JSON.parse(stdout.trim() || '[]') as readonly Neighbour[]) : []
}

/** Other addresses of the machine on this link that has the address; empty if it is on no link of this machine. */
export async function addressesBeside(run: RunProgram, address: string): Promise<readonly string[]> {
  const known = await readNeighbours(run)
  const holder = known.find(({ dst = '', lladdr }) => lladdr !== undefined && sameIp(dst, address))
  if (holder === undefined) return []
  return known.flatMap(({ dst, dev, lladdr }) =>
    dst !== undefined && !sameIp(dst, address) && dev === holder.dev && lladdr === holder.lladdr ? [dst] : [],
  )
}
