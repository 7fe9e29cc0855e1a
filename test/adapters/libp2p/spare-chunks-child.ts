// Two real hosts exchange a chunk, stop keeping their link, and later do both again. Prints one JSON line for each
// chunk that arrives, and for each link that closes. A child of chunk-exchange.system.ts.
import { hash } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { startSite } from './chunk-site.ts'

const [server, client] = await startSite(2, 0, { idleMs: 500 }, 2_000)
const chunk = Buffer.from('a chunk')
server!.chunks.serve(async () => chunk)

async function untilConnected(isWanted: boolean): Promise<void> {
  while (client!.peers().some(({ connected }) => connected) !== isWanted) await pause(50)
}

for (const round of [1, 2]) {
  client!.keepPeers([{ id: server!.self, endpoints: [] }])
  await untilConnected(true)
  const answer = await client!.chunks.fetch(server!.self, hash('sha256', chunk), new AbortController().signal)
  console.log(JSON.stringify({ fetched: Buffer.from(answer).toString() }))
  client!.keepPeers([])
  await untilConnected(false)
  console.log(JSON.stringify({ closed: round }))
}
process.exit(0)
