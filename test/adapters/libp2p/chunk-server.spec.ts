// Proves that a miss does not make a slow disk deny its chunks, and that misses in a row do not add up their waits.
import { expect, it, onTestFinished, vi } from 'vitest'
import { ChunkFrames, encodeAnswer } from '../../../src/adapters/libp2p/chunk-frames.ts'
import { ChunkServer } from '../../../src/adapters/libp2p/chunk-server.ts'
import { PacedWriter } from '../../../src/adapters/libp2p/paced-writer.ts'
import { defaultLimits } from '../../../src/adapters/libp2p/settings.ts'

const bytes = Uint8Array.of(1)

function after<T>(ms: number, value: T): Promise<T> {
  return new Promise((resolve) => {
    setTimeout(() => resolve(value), ms)
  })
}

it.each([
  ['long after a miss', 1_000, ['missing', 'slow']],
  ['right behind a miss', 0, ['missing', 'slow']],
  ['behind chunks that never arrive', 0, ['stuck', 'stuck', 'stuck', 'stuck', 'slow']],
])('serves from a slow disk %s', async (_, gapMs, requests) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks())
  const queue = [...requests]
  vi.spyOn(ChunkFrames.prototype, 'readRequest').mockImplementation(() =>
    after(queue.length > 0 ? gapMs : 60_000, queue.shift() ?? ''),
  )
  const write = vi.spyOn(PacedWriter.prototype, 'write').mockResolvedValue()
  const server = new ChunkServer(defaultLimits.chunks, {} as never)
  server.serve(async (chunk) =>
    chunk === 'missing' ? undefined : after(chunk === 'slow' ? 600 : 60_000, bytes),
  )
  const methods = Object.fromEntries(
    ['send', 'push', 'log', 'handleWindowUpdate'].map((name) => [name, () => undefined]),
  )
  void server.answer(
    Object.assign(new EventTarget(), methods, { status: 'open' }) as never,
    'peer',
    () => true,
  )
  await vi.advanceTimersByTimeAsync(3_000)
  expect(write.mock.calls.flat()).toEqual(
    requests.map((chunk) => encodeAnswer(chunk === 'slow' ? bytes : 'absent')),
  )
})
