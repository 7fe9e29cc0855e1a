// A program for tests: an agent that has a release written, and never gets a chunk.
import { fileURLToPath } from 'node:url'
import { writeInChild } from '../../../src/os/install/writer-process.ts'

const writer = fileURLToPath(new URL('writer-child.ts', import.meta.url))
const release = { id: '', version: '', pieces: 'a', bytes: 1, k3sVersion: '' }
await writeInChild([process.execPath, writer, process.argv[2]!], release, {
  fetch: () => new Promise(() => undefined),
  onProgress: () => undefined,
  signal: new AbortController().signal,
})
