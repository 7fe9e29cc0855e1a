// Receives a release into a node's store, and prints the bytes that it had to fetch. Arguments: the release, the store.
import { blobsOf } from '../../src/apps/release.ts'
import { AppStore } from '../../src/apps/store.ts'
import { openDelivery } from '../../src/client/apps/delivery.ts'

const { release, read } = await openDelivery(process.argv[2]!, {})
let fetched = 0
async function fetch(chunk: string): Promise<Uint8Array> {
  const bytes = await read(chunk)
  fetched += bytes.length
  return bytes
}
await (
  await AppStore.open(process.argv[3]!)
).download(blobsOf(release), { fetch, signal: new AbortController().signal })
process.stdout.write(`${fetched}\n`)
