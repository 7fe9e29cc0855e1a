import { hash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import { closing } from '../../system/disposable.ts'
import { entriesOf, inspectMachine } from '../install/inspect.ts'
import { readManifests } from '../install/kept-manifests.ts'
import { openInstalled } from '../install/machine-facts.ts'
import { imageFiles, netbootFile, systemPaths } from '../model/layout.ts'
import { parseManifest } from '../model/manifest.ts'
import type { InstallerComponents } from '../ports.ts'
import { createInstaller } from '../wiring/installer.ts'
import type { BootFile, BootImage } from './boot-image.ts'
import { rebuildEntry } from './entry-recipes.ts'

/** The image that this machine runs, with the same bytes as on its ISO. Throws ERR_NETBOOT, and what `openInstalled` throws. */
export async function runningImage(
  root: string,
  installer: InstallerComponents = createInstaller(),
): Promise<BootImage> {
  await using machine = closing(await openInstalled(installer, root, 'read'))
  const { imageId, place = 'a' } = machine.running.boot
  const { state, places } = await inspectMachine(machine, machine.running.boot)
  if (!state.records.blessed.includes(imageId))
    throw cannot(
      'the image of this node has not passed its health check',
      'Wait until `muster machine slots` shows it as good.',
    )
  const signed = machine.manifests && (await readManifests(machine.manifests)).get(imageId)
  const parsed = signed && parseManifest(signed.bytes)
  if (signed === undefined || !parsed?.ok)
    throw cannot(
      'this node has not kept the signature of its image',
      'Run `muster upgrade --source` with the same image on this node. That only stores the signature.',
    )
  const { manifest } = parsed
  const intact = (name: string, file: Buffer | undefined): Buffer => {
    if (file !== undefined) return file
    throw cannot(`${name} is damaged on this node`, 'Open the window on another node.')
  }
  const [entry] = entriesOf(state.entries, imageId)
  const read = entry && Buffer.from(await machine.entries.read(entry.name))
  const isSigned = read && hash('sha256', read) === manifest.files[imageFiles.installed].sha256
  const installed = intact(imageFiles.installed, isSigned ? read : undefined)
  const ofRoot = (path: string): Buffer => readFileSync(join(root, systemPaths.image, path))
  const rebuilt = (name: string): Buffer => intact(name, rebuildEntry(name, installed, ofRoot))
  const { bytes } = manifest.files[imageFiles.root]
  const files = new Map<string, BootFile>([
    [imageFiles.manifest, Buffer.from(signed.bytes)],
    [imageFiles.signature, Buffer.from(signed.signature)],
    [imageFiles.loader, ofRoot(systemPaths.loader)],
    [imageFiles.installed, installed],
    [imageFiles.recovery, rebuilt(imageFiles.recovery)],
    [imageFiles.root, { path: machine.disk.path, offset: places[place].offset, bytes }],
  ])
  return { manifest, installer: rebuilt(netbootFile), files }
}

function cannot(detail: string, remedy: string): MusterError {
  return new MusterError('ERR_NETBOOT', { detail, remedy })
}
