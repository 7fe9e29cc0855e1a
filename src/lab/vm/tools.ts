import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { installDebianPackages } from '../../system/debian-packages.ts'
import { MusterError } from '../../errors/index.ts'
import { missingTools, packageOf } from '../tools.ts'
import type { MachineSettings } from './state.ts'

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

/** Like `provideVmTools`, for machines with Secure Boot and a TPM. */
export async function provideSecureVmTools(log: (line: string) => void): Promise<Firmware> {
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
): Promise<Firmware> {
  const missing = missingHere(places)
  if (missing.length > 0) {
    const packages = missing.map((each) => each.package)
    log(`fetching Debian packages: ${packages.join(', ')}`)
    const refused = await install(packages)
    const still = missingHere(places)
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

function missingHere(places: readonly Firmware[]): Missing[] {
  const missing: Missing[] = missingTools(['qemu-system-x86_64'], '').map((tool) => ({
    name: 'QEMU',
    package: packageOf[tool],
  }))
  if (findFirmware(places) === undefined) missing.push({ name: 'UEFI firmware', package: 'ovmf' })
  return missing
}
