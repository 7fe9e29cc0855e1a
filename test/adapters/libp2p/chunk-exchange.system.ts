// Proves the promises of port ChunkExchange on the fake in one process and on real hosts in a network namespace, and
// that a finished transfer does not hold a spare link open.
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { MemoryChunks } from '../../support/ports/memory-chunks.ts'
import { chunkExchangeSuite } from '../../support/ports/chunk-exchange-suite.ts'
import { canNetns, createNetLab } from '../../support/netns.ts'

const child = fileURLToPath(new URL('chunks-child.ts', import.meta.url))
const spareChild = fileURLToPath(new URL('spare-chunks-child.ts', import.meta.url))

describe('the exchange of chunks in memory', () => {
  it.each(chunkExchangeSuite)('$name', async ({ run }) => {
    const medium = new MemoryChunks()
    const start = async (
      count: number,
      strangers: number,
    ): ReturnType<Parameters<typeof run>[0]['start']> => {
      const ids = Array.from({ length: count }, (_, index) => `machine-${index}`)
      medium.members = new Set(ids.slice(0, count - strangers))
      return ids.map((id) => ({ id, chunks: medium.join(id) }))
    }
    await expect(run({ start })).resolves.toBeUndefined()
  })
})

describe.skipIf(!canNetns)('real hosts (skipped without root and network namespaces)', () => {
  it('keep every promise', async () => {
    const lab = await createNetLab('muster-chunks', [{ ipv4: '10.9.0.1/24' }])
    try {
      const suite = lab.host(0).node(child)
      await suite.until('the end of the suite', (line) => (line as { done?: boolean }).done, 60_000)
      expect(suite.lines.slice(0, -1)).toEqual(chunkExchangeSuite.map(({ name }) => ({ name, failure: '' })))
    } finally {
      await lab.close()
    }
  }, 90_000)

  it('close a spare link that has carried chunks, and fetch on the next one', async () => {
    await using lab = await createNetLab('muster-spare', [{ ipv4: '10.9.0.1/24' }])
    const hosts = lab.host(0).node(spareChild)
    await hosts.until('two closed links', (line) => (line as { closed?: number }).closed === 2, 30_000)
    expect(hosts.lines).toEqual([
      { fetched: 'a chunk' },
      { closed: 1 },
      { fetched: 'a chunk' },
      { closed: 2 },
    ])
  }, 90_000)
})
