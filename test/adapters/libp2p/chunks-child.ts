// Runs the suite of port ChunkExchange on real hosts, all in the network namespace it was started in, and prints one JSON
// line a case. The child of chunk-exchange.system.ts.
import { chunkExchangeSuite } from '../../support/ports/chunk-exchange-suite.ts'
import type { RealNetwork } from './chunk-site.ts'
import { startSite } from './chunk-site.ts'

let site: readonly RealNetwork[] = []
for (const { name, run } of chunkExchangeSuite) {
  let failure = ''
  try {
    await run({
      async start(machines, strangers) {
        site = await startSite(machines, strangers, { clientsMax: 2, slotHoldMs: 500, waitMs: 800 })
        return site.map(({ self: id, chunks }) => ({ id, chunks }))
      },
    })
  } catch (error) {
    failure = String(error instanceof Error ? error.stack : error)
  }
  await Promise.all(site.map((network) => network.stop()))
  console.log(JSON.stringify({ name, failure }))
}
console.log(JSON.stringify({ done: true }))
process.exit(0)
