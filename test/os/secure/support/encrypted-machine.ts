import { createDecipheriv, X509Certificate } from 'node:crypto'
import { newNetwork } from '../../../../src/client/operator.ts'
import type { BootSecurity } from '../../../../src/os/install/admit-entry.ts'
import { installImage } from '../../../../src/os/install/install-image.ts'
import type { DiskEncryption } from '../../../../src/os/install/prepare-encryption.ts'
import { encryptionOwner, prepareEncryption } from '../../../../src/os/install/prepare-encryption.ts'
import { keyPaths, luksHeaderBytes, partitionNames } from '../../../../src/os/model/layout.ts'
import { planPartitions } from '../../../../src/os/model/partitions.ts'
import type { DiskRegion } from '../../../../src/os/ports.ts'
import { writeTokens } from '../../../../src/os/secure/luks-header.ts'
import type { MemoryFile } from '../../../support/ports/memory-file-systems.ts'
import { createMemoryFileSystems, readMemoryFileSystem } from '../../../support/ports/memory-file-systems.ts'
import type { MachineContent } from '../../install/support/world.ts'
import { diskBytes, MemoryMachine } from '../../install/support/world.ts'
import type { Board } from './board.ts'
import type { SignedImage } from './signed-image.ts'

export const site: ReturnType<typeof newNetwork> = newNetwork({ name: 'test' })

export function regionNamed(name: string): DiskRegion {
  const plan = planPartitions(
    { sizeBytes: diskBytes, sectorBytes: 512 },
    { rootBytes: 1, entryBytes: 1 },
    { extra: [] },
  )
  return (plan.ok ? plan.partitions : []).find((each) => each.name === name)!
}

const config = regionNamed(partitionNames.config)

/** Boots the live system of an image, and makes the keys of a disk there. */
export async function prepareOn(board: Board, image: SignedImage): Promise<DiskEncryption> {
  await board.boot(image.entries.live)
  const security = { platform: board.platform, running: image.keys?.trust }
  return (await prepareEncryption(security, image, encryptionOwner(site)))!
}

export async function installOn(
  machine: MemoryMachine,
  image: SignedImage,
  encryption: DiskEncryption,
): Promise<void> {
  let guids = 0
  await installImage(
    { disk: machine.disk, image, fileSystems: createMemoryFileSystems(2 ** 20) },
    {
      architecture: 'x86_64',
      wishes: { extra: [] },
      cloudConfig: [{ name: 'site.yaml', text: `muster: {token: ${site.token}}\n` }],
      machineId: 'f'.repeat(32),
      newGuid: () => `00000000-0000-4000-8000-${String(++guids).padStart(12, '0')}`,
      installer: '0.0.0',
      encryption,
      onProgress: () => undefined,
    },
  )
}

/** The LUKS2 header of the config partition. */
export function headerOf(content: MachineContent): Buffer {
  return Buffer.from(new MemoryMachine(content).disk.peek(config.offset, luksHeaderBytes))
}

/** The files of /config as the kernel would see them with this key; undefined if it is the wrong one. */
export function configFiles(
  content: MachineContent,
  key: Uint8Array | undefined,
): readonly MemoryFile[] | undefined {
  if (key === undefined) return undefined
  const { disk } = new MemoryMachine(content)
  const plain = Buffer.concat(
    Array.from({ length: 4 }, (_, sector) => {
      const tweak = Buffer.from([8 * sector, ...Buffer.alloc(15)])
      const bytes = disk.peek(config.offset + luksHeaderBytes + 4_096 * sector, 4_096)
      return createDecipheriv('aes-256-xts', key, tweak).update(bytes)
    }),
  )
  return readMemoryFileSystem((offset, bytes) => plain.subarray(offset, offset + bytes), 4_096)
}

/** What the system that runs from this disk works with. `kept` is the file of signers on /config. */
export function securityOf(
  { platform }: Board,
  { disk, power }: MemoryMachine,
  { keys }: SignedImage,
  { config: volume, files }: DiskEncryption,
  kept: { signers: readonly X509Certificate[] } = {
    signers: [new X509Certificate(files[keyPaths.signers]!)],
  },
): BootSecurity {
  return {
    platform,
    running: keys?.trust,
    encrypted: {
      key: async () => volume.key,
      recoveryKey: async () => files[keyPaths.recovery]!.trim(),
      signers: async () => kept.signers,
      saveSigners: async (signers) => {
        kept.signers = signers
        power.tick()
      },
      shareRecoveryCodes: async () => undefined,
      saveTokens: (tokens) => writeTokens(disk, config, tokens),
    },
  }
}
