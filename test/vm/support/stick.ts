import { execFileSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { stickLabel } from '../../../src/apps/places.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { vmUntil } from './machines.ts'

/** Plugs in a FAT32 stick with the files of a directory, and returns the verdict on the machine's screen. */
export async function plugIn(lab: VmLab, machine: string, directory: string): Promise<string> {
  const image = `${directory}.img`
  const files = readdirSync(directory).map((name) => join(directory, name))
  const kib = Math.ceil(files.reduce((sum, file) => sum + statSync(file).size, 0) / 1_024) + 65_536
  execFileSync('mkfs.vfat', ['-F', '32', '-n', stickLabel, '-C', image, `${kib}`])
  execFileSync('mcopy', ['-i', image, ...files, '::'])
  await lab.insert(machine, image, 'stick')
  const verdict = (): string | undefined => /USB stick: (.*) You can remove/.exec(lab.console(machine))?.[1]
  return vmUntil(lab, 'the stick can be removed', 900, verdict)
}
