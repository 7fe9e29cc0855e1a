// A program for tests: a writer that says who it is, asks for chunks, and checks them.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { serveWriter } from '../../../src/os/install/writer-process.ts'
import { sha256 } from '../../../src/system/sha256.ts'

const [file = '', ...more] = process.argv.slice(2)
await serveWriter(process, async (release, { fetch }) => {
  writeFileSync(file, `${process.pid}`)
  const ids = [release.pieces, ...more]
  assert.deepEqual((await Promise.all(ids.map(fetch))).map(sha256), ids)
})
