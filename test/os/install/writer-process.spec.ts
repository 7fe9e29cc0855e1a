// Proves that the process that writes images ends with the agent, however that ends, and that an early end is told.
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { writeInChild } from '../../../src/os/install/writer-process.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { joinInTransit } from '../../../src/system/transit-buffers.ts'

const agentChild = fileURLToPath(new URL('agent-child.ts', import.meta.url))
const writerChild = fileURLToPath(new URL('writer-child.ts', import.meta.url))
const release = { id: '', version: '', pieces: 'a'.repeat(64), bytes: 1, k3sVersion: '' }
const patience = { timeout: 60_000, interval: 50 }

let directory = ''
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-apart-'))
})
afterEach(() => rmSync(directory, { recursive: true, force: true }))

/** The process that was started last; undefined: it has not said so yet. */
const writerIn = (file: string): number | undefined =>
  existsSync(file) ? Number(readFileSync(file, 'utf8')) || undefined : undefined

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

it('a writer ends when its agent is killed', async () => {
  const file = join(directory, 'pid')
  const agent = spawn(process.execPath, [agentChild, file], { stdio: 'inherit' })
  const writer = await vi.waitFor(() => {
    const pid = writerIn(file)
    expect(pid).toBeDefined()
    return pid!
  }, patience)
  expect(isRunning(writer)).toBe(true)
  agent.kill('SIGKILL')
  await vi.waitFor(() => expect(isRunning(writer)).toBe(false), patience)
})

it('a writer that is killed is told as such, and not as a fault of the image', async () => {
  const file = join(directory, 'pid')
  const written = writeInChild([process.execPath, writerChild, file], release, {
    fetch: async () => {
      process.kill(writerIn(file)!, 'SIGKILL')
      return new Uint8Array(1)
    },
    onProgress: () => undefined,
    signal: new AbortController().signal,
  })
  await expect(written).rejects.toThrow('exited early (SIGKILL)')
  const missing = writeInChild(['/nowhere'], release, {
    fetch: () => Promise.reject(new Error()),
    onProgress: () => undefined,
    signal: new AbortController().signal,
  })
  await expect(missing).rejects.toThrow('ENOENT')
})

it('passes chunks of any size on whole, and frees them', async () => {
  const chunks = [1, 0, 35, 36, 65_500, 2 ** 21, 7].map((bytes) =>
    joinInTransit([Buffer.alloc(bytes, `${bytes} bytes`)]),
  )
  const ids = chunks.map(sha256)
  await writeInChild(
    [process.execPath, writerChild, join(directory, 'pid'), ...ids.slice(1)],
    { ...release, pieces: ids[0]! },
    {
      fetch: async (id) => chunks[ids.indexOf(id)]!,
      onProgress: () => undefined,
      signal: new AbortController().signal,
    },
  )
  expect(chunks.filter(({ length }) => length > 0)).toHaveLength(0)
})
