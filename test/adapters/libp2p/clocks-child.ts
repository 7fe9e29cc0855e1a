// Reads clocks between real hosts, and prints what each reading gave.
import type { ClockReport } from '../../../src/core/model/time-choice.ts'
import { startSite } from './chunk-site.ts'

const networks = await startSite(3, 1, {})
const [member, peer, stranger] = networks
const report: ClockReport = { timeMs: 1_800_000_000_000, quality: 'estimated', isConfirmed: true }
peer!.clocks.serve(() => report)
const read = async (from = member!): Promise<unknown> => (await from.clocks.read(peer!.self)) ?? 'nothing'
const readings = [await read(), await read(), await read(), await read()]
const ofStranger = await read(stranger)
peer!.clocks.serve(() => ({ ...report, timeMs: Number.NaN }))
process.stdout.write(`${JSON.stringify({ readings, ofStranger, ofNonsense: await read() })}\n`)
await Promise.all(networks.map((network) => network.stop()))
