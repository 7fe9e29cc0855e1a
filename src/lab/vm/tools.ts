import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { installDebianPackages } from '../../system/debian-packages.ts'
import { MusterError, usage } from '../../errors/index.ts'
import { labEnvironment, packageOf } from '../tools.ts'
import type { MachineSettings } from './state.ts'
import type { Architecture } from '../../system/architectures.ts'

type Firmware = MachineSettings['firmware']

/** Where distributions install OVMF: its code, and the variables that a new machine starts with. */
const firmwarePlaces: readonly Firmware[] = [
  { code: '/usr/share/OVMF/OVMF_CODE_4M.fd', variables: '/usr/share/OVMF/OVMF_VARS_4M.fd' },
  { code: '/usr/share/OVMF/OVMF_CODE.fd', variables: '/usr/share/OVMF/OVMF_VARS.fd' },
  { code: '/usr/share/edk2/ovmf/OVMF_CODE.fd', variables: '/usr/share/edk2/ovmf/OVMF_VARS.fd' },
]

/** The same with Secure Boot. A new machine has no keys, so it is in setup mode. */
const securePlaces: readonly Firmware[] = firmwarePlaces.map(({ code, variables }) => ({
  code: code.replace(/\.fd$/, '.secboot.fd'),
  variables,
}))

const armPlaces: readonly Firmware[] = [
  { code: '/usr/share/AAVMF/AAVMF_CODE.fd', variables: '/usr/share/AAVMF/AAVMF_VARS.fd' },
]

/** Debian packages of the emulator and the firmware. */
const packagesOf: Readonly<Record<Architecture, { readonly qemu: string; readonly firmware: string }>> = {
  x86_64: { qemu: packageOf['qemu-system-x86_64'], firmware: 'ovmf' },
  aarch64: { qemu: 'qemu-system-arm', firmware: 'qemu-efi-aarch64' },
}

/** Installs what such a machine needs, and returns its firmware. Throws ERR_LAB_TOOLS, ERR_USAGE. */
export async function provideFirmware(
  architecture: Architecture,
  isSecure: boolean,
  log: (line: string) => void = () => undefined,
): Promise<Firmware> {
  if (architecture === 'x86_64') return (isSecure ? provideSecureVmTools : provideVmTools)(log)
  if (isSecure) throw usage('emulated arm64 machines have no Secure Boot')
  return provideVmTools(log, installDebianPackages, armPlaces, architecture)
}

/** Like `provideVmTools`, for machines with Secure Boot and a TPM. */
async function provideSecureVmTools(log: (line: string) => void): Promise<Firmware> {
  const firmware = await provideVmTools(log, installDebianPackages, securePlaces)
  const hasTpm = (): boolean => spawnSync('swtpm', ['--version']).status === 0
  const detail = hasTpm() ? '' : await installDebianPackages(['swtpm'], log)
  if (hasTpm()) return firmware
  throw new MusterError('ERR_LAB_TOOLS', { names: 'swtpm', packages: 'swtpm', detail })
}

/** UEFI firmware for emulated machines; undefined if this host has none. */
export function findFirmware(places: readonly Firmware[] = firmwarePlaces): Firmware | undefined {
  return places.find(({ code, variables }) => existsSync(code) && existsSync(variables))
}

/** Something that a lab of machines needs and this host lacks, and the Debian package that contains it. */
interface Missing {
  readonly name: string
  readonly package: string
}

/**
 * Installs QEMU and the UEFI firmware from Debian packages if this host lacks them. Returns the firmware. Throws
 * ERR_LAB_TOOLS with everything that is still missing.
 */
export async function provideVmTools(
  log: (line: string) => void,
  install: (packages: readonly string[]) => Promise<string> = installDebianPackages,
  places: readonly Firmware[] = firmwarePlaces,
  architecture: Architecture = 'x86_64',
): Promise<Firmware> {
  const missing = missingHere(places, architecture)
  if (missing.length > 0) {
    const packages = missing.map((each) => each.package)
    log(`fetching Debian packages: ${packages.join(', ')}`)
    const refused = await install(packages)
    const still = missingHere(places, architecture)
    if (still.length > 0) {
      throw new MusterError('ERR_LAB_TOOLS', {
        names: still.map(({ name }) => name).join(' and '),
        packages: still.map((each) => each.package).join(' '),
        detail: refused === '' ? 'it was not found afterwards' : refused,
      })
    }
  }
  const firmware = findFirmware(places)
  if (firmware === undefined) throw new TypeError('the firmware was found a moment ago')
  return firmware
}

function missingHere(places: readonly Firmware[], architecture: Architecture): Missing[] {
  const { qemu, firmware } = packagesOf[architecture]
  const hasQemu =
    spawnSync(`qemu-system-${architecture}`, ['--version'], { env: labEnvironment('') }).error === undefined
  const missing: Missing[] = hasQemu ? [] : [{ name: 'QEMU', package: qemu }]
  if (findFirmware(places) === undefined) missing.push({ name: 'UEFI firmware', package: firmware })
  return missing
}
