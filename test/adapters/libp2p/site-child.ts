// Sends site requests between real hosts, and prints what each gave.
import { siteRequestBytesMax, siteResponseBytesMax } from '../../../src/core/model/site-ports.ts'
import { startSite } from './chunk-site.ts'

const networks = await startSite(3, 1, {})
const [member, peer, stranger] = networks
const askers = new Set<string>()
let length = 10
let beforeResponse = (): void => undefined
peer!.site.serve(async (_, from) => {
  askers.add(from)
  beforeResponse()
  return new Uint8Array(length)
})

async function ask(from = member!, bytes = 8): Promise<number | string> {
  const response = await from.site.request(peer!.self, new Uint8Array(bytes), AbortSignal.timeout(30_000))
  return typeof response === 'string' ? response : response.byteLength
}

const many = new Set<number | string>()
for (let count = 0; count < 50; count++) many.add(await ask())
const ofStranger = await ask(stranger)
const longRequest = await ask(member, siteRequestBytesMax + 1)
length = siteResponseBytesMax
const longest = await ask()
length++
const tooLong = await ask()
length = 10
beforeResponse = () =>
  peer!.setDoor({ banned: [member!.self], members: [member!.self, peer!.self].toSorted() })
const isBannedServed = typeof (await ask()) === 'number'
const result = {
  many: [...many],
  ofStranger,
  longRequest,
  longest,
  tooLong,
  isBannedServed,
  askers: askers.size,
}
process.stdout.write(`${JSON.stringify(result)}\n`)
await Promise.all(networks.map((network) => network.stop()))
