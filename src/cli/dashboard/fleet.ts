import { setTimeout as sleep } from 'node:timers/promises'
import { readFleetFile } from '../../client/fleet/fleet-file.ts'
import { readFleet } from '../../client/fleet/status.ts'
import { Board } from '../../dashboard/board.ts'
import { servePage } from '../../dashboard/server.ts'
import { MusterError } from '../../errors/index.ts'
import { presentStatus } from '../../site-view/fleet.ts'
import { usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { fleetAccessOf } from '../fleet/access.ts'
import { pageOptionsOf } from './page.ts'
import { showBoard } from './screen.ts'

/** Each round costs one request for each site. */
const readEveryMs = 60_000

/** `muster fleet dashboard`. */
export async function showFleet(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation
  if (flags.isSet('port') && !flags.isSet('web')) throw usage('--port needs --web')
  const page = pageOptionsOf(invocation)
  const finished = new AbortController()
  const signal = AbortSignal.any([invocation.signal, finished.signal])
  const access = { ...fleetAccessOf(invocation), signal }
  const sites = readFleetFile(access.path)
  if (sites.length === 0)
    throw new MusterError('ERR_FLEET_FILE', { path: access.path, detail: 'it has no sites' })
  const board = new Board(sites.map(({ name }) => name))
  const read = async (): Promise<void> => {
    const { items, timeMs } = await readFleet(access, sites)
    for (const item of items) board.updateSite(item.name, { view: presentStatus(item, timeMs) })
  }
  const follow = async (): Promise<void> => {
    for (;;) await sleep(readEveryMs, undefined, { signal }).then(read)
  }
  await read()
  const shown = flags.isSet('web')
    ? servePage({ ...page, board }, signal)
    : showBoard(board, terminal, signal)
  try {
    await Promise.race([
      shown,
      follow().catch((error: unknown) => (signal.aborted ? shown : Promise.reject(error))),
    ])
  } finally {
    finished.abort()
  }
}
