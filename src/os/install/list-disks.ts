import { contentOf } from '../model/data-disks.ts'
import type { DiskKind } from '../model/disk-selector.ts'
import { isWritableDisk, kindOf } from '../model/disk-selector.ts'
import { createInstaller } from '../wiring/installer.ts'
import { readRunningSystem } from './machine-facts.ts'
import { surveyDisks } from './survey-disks.ts'

/** A row of `muster machine disks`. */
export interface DiskItem {
  readonly device: string
  readonly kind: DiskKind
  readonly sizeBytes: number
  readonly model: string
  readonly serial: string
  readonly paths: readonly string[]
  readonly content: string
}

export async function listDisks(root: string): Promise<readonly DiskItem[]> {
  const system = (await readRunningSystem(root))?.disk
  return (await surveyDisks(createInstaller())).filter(isWritableDisk).map((disk) => {
    const { path: device, sizeBytes, model, serial, aliases, mounts } = disk
    const [mount] = mounts.toSorted((a, b) => a.length - b.length)
    const content =
      device === system ? 'this system' : `${contentOf(disk) || 'empty'}${mount ? `, at ${mount}` : ''}`
    const paths = aliases.filter((alias) => /\/by-(id|path)\//.test(alias))
    return { device, kind: kindOf(disk), sizeBytes, model, serial, paths, content }
  })
}
