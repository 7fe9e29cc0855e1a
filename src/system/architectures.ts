// The processors that muster runs on. Every tool has its own name for each, and this table has them all.

/** As the kernel, QEMU and an image's manifest name it. */
export type Architecture = 'x86_64' | 'aarch64'

export interface ArchitectureFacts {
  /** As Debian, Go, k3s, container images and `--arch` name it. */
  readonly name: 'amd64' | 'arm64'
  /** As Node.js names it, and therefore a node's record. */
  readonly node: 'x64' | 'arm64'
  /** In the names of EFI programs. */
  readonly efi: string
  /** The machine type in the header of an EFI program. */
  readonly peMachine: number
  /** Kernel arguments for the consoles. */
  readonly consoles: readonly string[]
  /** QEMU's processor for programs that a build runs. */
  readonly emulatedCpu: string
  /** Debian packages with microcode. */
  readonly microcode: readonly string[]
}

export const architectures: Readonly<Record<Architecture, ArchitectureFacts>> = {
  x86_64: {
    name: 'amd64',
    node: 'x64',
    efi: 'x64',
    peMachine: 0x8664,
    consoles: ['console=tty0', 'console=ttyS0,115200n8'],
    emulatedCpu: 'max',
    microcode: ['amd64-microcode', 'intel-microcode'],
  },
  aarch64: {
    name: 'arm64',
    node: 'arm64',
    efi: 'aa64',
    peMachine: 0xaa64,
    // The serial port has another name on every board. Without an argument, the kernel takes the one that the firmware
    // names.
    consoles: [],
    // That of the Raspberry Pi 4. Newer ones sign pointers, which is slow to emulate.
    emulatedCpu: 'cortex-a72',
    microcode: [],
  },
}

export const allArchitectures: readonly Architecture[] = ['x86_64', 'aarch64']

/** The architecture with this name in any tool, such as `amd64`, `x64` or `x86_64`. */
export function architectureNamed(name: string | undefined): Architecture | undefined {
  return allArchitectures.find(
    (each) => name === each || name === architectures[each].name || name === architectures[each].node,
  )
}
