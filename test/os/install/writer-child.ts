// A program for tests: a writer that says who it is, asks for a chunk, and waits for it.
import { writeFileSync } from 'node:fs'
import { serveWriter } from '../../../src/os/install/writer-process.ts'

const [file = ''] = process.argv.slice(2)
await serveWriter(process, async (release, { fetch }) => {
  writeFileSync(file, `${process.pid}`)
  await fetch(release.pieces)
})
