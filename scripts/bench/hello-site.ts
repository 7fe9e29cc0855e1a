import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Lab } from '../../src/lab/lab.ts'
import { labHome } from '../../src/lab/state.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { createFolder, follow, printsSoon, succeed, writeHello } from '../../test/lab/application/hello.ts'
import { settled } from '../../test/lab/support/disasters.ts'
import { imageIn } from '../../test/lab/support/rollout.ts'
import { createVolumeSite } from '../../test/lab/support/volumes.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'

export interface SiteOptions {
  readonly nodes: number
  readonly k3s: string | undefined
  /** Default: this checkout's bundle. */
  readonly program?: readonly string[]
  /** More lines below `muster:`. */
  readonly settings?: string
}

let sites = 0

/** Runs a measurement on machines with real pods, with a site folder for them. */
export async function onSite<T>(
  { nodes, k3s, program, settings }: SiteOptions,
  measure: (lab: Lab, image: string) => Promise<T>,
): Promise<T> {
  using images = scratchDirectory(join(tmpdir(), 'muster-bench-'))
  const [name, image] = [`bench-${process.pid}-${++sites}`, imageIn(images.path, '1')]
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const lab = await createVolumeSite(name, nodes, k3s, settings, {
    image,
    healthSeconds: 600,
    ...(program && { program }),
  })
  try {
    await settled(
      lab,
      lab.hosts.map((host) => host.name),
      nodes < 3 ? 1 : 3,
    )
    await createFolder(lab)
    return await measure(lab, image)
  } finally {
    await lab.down()
    dismiss()
  }
}

/** Installs the manual's first application, and backs up its volume. */
export async function installHello(lab: Lab): Promise<void> {
  writeHello(lab, '1.0.0')
  await follow(lab, 'Build a release')
  await succeed(lab, 'muster app apply out/hello-1.0.0.app')
  await printsSoon(lab, 'muster volume backup hello/notes && echo saved', /saved/)
}
