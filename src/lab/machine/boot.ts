import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isCode } from '../../system/files.ts'
import { countedDown } from '../../os/model/entry-name.ts'
import { espPaths, kernelParameters, systemPaths } from '../../os/model/layout.ts'
import type { EntryFacts } from '../../os/model/slots.ts'
import { nextEntry } from '../../os/model/slots.ts'
import { kernelParameterOf, readUki, type UkiFacts } from '../../os/model/uki.ts'
import { diskPath, findSlot } from './disk.ts'
import type { LabFault } from './lab-image.ts'
import { labImageIn } from './lab-image.ts'

/** What a host starts. */
export interface StartedImage {
  readonly version: string
  /** What goes wrong on this host; empty: nothing. */
  readonly fault: LabFault | ''
}

/**
 * Does what firmware, boot loader and initrd do on a machine: chooses the boot entry, counts its tries down, looks for its
 * slot, and writes what started. Without a slot that is whole, the kernel panics.
 */
export function startNextImage(root: string): StartedImage {
  const entry = takeNextEntry(root)
  if (entry === undefined) return { version: '', fault: 'hang' }
  const { imageId, version } = entry.uki
  const slot = findSlot(root, entry.uki)
  if (slot === undefined) return { version, fault: 'panic' }
  const { faults } = labImageIn(slot.content)
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true, mode: 0o755 })
    writeFileSync(join(root, path), text)
  }
  write(systemPaths.release, `ID=muster\nID_LIKE=debian\nIMAGE_VERSION=${version}\nMUSTER_EPOCH=1\n`)
  const key = kernelParameterOf(readFileSync(entry.path), kernelParameters.key)
  if (key !== '')
    write(
      `${systemPaths.imageKeys}/owner.pem`,
      `-----BEGIN PUBLIC KEY-----\n${key}\n-----END PUBLIC KEY-----\n`,
    )
  const boot = { mode: 'installed', imageId, disk: join(root, diskPath), partition: slot.partition }
  write(systemPaths.boot, `${JSON.stringify(boot)}\n`)
  return { version, fault: faults[placeOf(root, imageId)] ?? faults[0] ?? '' }
}

/** Chooses the boot entry as systemd-boot does, and counts its tries down. */
export function takeNextEntry(root: string): { readonly uki: UkiFacts; readonly path: string } | undefined {
  const directory = join(root, systemPaths.esp, espPaths.entries)
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())
  const entries = files.map(({ name }): EntryFacts => {
    const bytes = readFileSync(join(directory, name))
    return { name, bytes: bytes.length, uki: readUki(bytes) }
  })
  const entry = nextEntry(entries)
  if (entry?.uki === undefined) return undefined
  const path = join(directory, countedDown(entry.name) ?? entry.name)
  renameSync(join(directory, entry.name), path)
  return { uki: entry.uki, path }
}

/** Which host of its lab this is to start an image, counted from 1. */
function placeOf(root: string, imageId: string): number {
  const directory = join(dirname(root), 'started', imageId)
  mkdirSync(directory, { recursive: true })
  for (let place = 1; ; place++) {
    const path = join(directory, String(place))
    try {
      writeFileSync(path, root, { flag: 'wx' })
      return place
    } catch (error) {
      if (!isCode(error, 'EEXIST')) throw error
      if (readFileSync(path, 'utf8') === root) return place
    }
  }
}
