import { join } from 'node:path'
import { bundleDouble } from '../../simulations/k3s-contract/bundle.ts'
import { strippedNode } from '../../src/os/image/agent-files.ts'
import { imageCache, type ImageKit, repository } from '../../src/os/image/kit.ts'
import { type NativePackages, nativePackages } from '../../src/os/image/native-packages.ts'
import { npmComponent } from '../../src/os/image/sbom/components.ts'
import type { Architecture } from '../../src/system/architectures.ts'
import { version } from '../../src/version.ts'
import { bundleCommand } from '../bundle-command.ts'
import { lockedPins, writeKit } from '../image-kit.ts'
import { noticesOf, packagesOf, programSbom } from './notices.ts'

/** What every form of the program consists of. */
export interface Parts {
  readonly version: string
  readonly architecture: Architecture
  readonly native: NativePackages
  /** Node without its symbols. */
  readonly node: string
  /** Its file is in the work directory. */
  readonly kit: ImageKit
  /** The bundle of the command. */
  readonly command: string
  /** The bundle of the contract double, for labs. */
  readonly double: string
  /** The licences of all of the above. */
  readonly notices: string
  readonly sbom: Buffer
}

export async function buildParts(architecture: Architecture, work: string): Promise<Parts> {
  const native = await nativePackages(lockedPins(), imageCache, architecture)
  const [command, double] = [join(work, 'muster.js'), join(work, 'k3s-contract.js')]
  const kit = await writeKit(work, native)
  const packages = [
    ...(await bundleCommand(command)),
    ...packagesOf(await bundleDouble(double)),
    join(repository, 'node_modules/koffi'),
    native.node,
  ]
  return {
    version,
    architecture,
    native,
    node: await strippedNode(imageCache, join(native.node, 'bin/node'), architecture),
    kit,
    command,
    double,
    notices: noticesOf(packages),
    sbom: programSbom([...packages, native.koffi].map(npmComponent), kit.epochSeconds),
  }
}
