import type { NativePackages } from '../../src/os/image/native-packages.ts'
import type { Architecture } from '../../src/system/architectures.ts'
import type { ImageKit } from '../../src/os/image/kit.ts'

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
}
