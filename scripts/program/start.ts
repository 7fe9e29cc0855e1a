#!/usr/bin/env node
// `muster.js`. The file of parts stays open, so a running process keeps its version when an upgrade replaces the files.
import { openSync, readSync } from 'node:fs'
import { partLoader } from './load-parts.ts'
import { firstPart, openParts, partsFileOf } from './parts-file.ts'

const path = partsFileOf(import.meta.filename)
const file = openSync(path, 'r')
const parts = openParts((offset, length) => {
  const bytes = Buffer.allocUnsafeSlow(length)
  if (readSync(file, bytes, 0, length, offset) < length)
    throw new Error(`${path} is incomplete: reinstall muster`)
  return bytes
})
partLoader(parts, import.meta.filename)(`./${firstPart}`)
