import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import type { Firmware } from '../ports.ts'

/** GUID of muster's own variables, so that their names cannot collide with others. */
const vendor = '6d757374-6572-4e56-8152-636f756e7465'
const counterName = `MusterHandovers-${vendor}`
const installedName = `MusterInstalled-${vendor}`
/** Non-volatile, for boot services and for the running system. */
const attributes = 0x7

export interface FirmwareInit {
  /** Where efivarfs is mounted. */
  readonly variables: string
}

/** Port `Firmware` with efibootmgr and efivarfs. Without UEFI variables it returns `false` or undefined. */
export function createFirmware({ run }: { readonly run: RunProgram }, { variables }: FirmwareInit): Firmware {
  const efibootmgr = async (...argv: readonly string[]): Promise<string | undefined> => {
    const result = await run(['efibootmgr', ...argv]).catch(() => undefined)
    return result?.exitCode === 0 ? result.stdout : undefined
  }
  /** Puts an entry into the boot order, in one write. Without the other entry it stays out. */
  const putBehind = async (label: string, other: string): Promise<void> => {
    const listing = (await efibootmgr()) ?? ''
    const [own, first] = [label, other].map((name) => entriesNamed(listing, name)[0])
    const order = /^BootOrder: (\S+)/m.exec(listing)?.[1]?.split(',') ?? []
    const others = order.filter((number) => number !== own)
    if (own === undefined || first === undefined || !others.includes(first)) return
    const wanted = others.toSpliced(others.indexOf(first) + 1, 0, own)
    await efibootmgr('--quiet', '--bootorder', wanted.join(','))
  }
  const readNumber = async (name: string): Promise<number | undefined> => {
    const bytes = await readFile(join(variables, name)).catch(() => undefined)
    return bytes?.length === 8 ? bytes.readUInt32LE(4) : undefined
  }
  const writeNumber = async (name: string, value: number): Promise<void> => {
    const bytes = Buffer.alloc(8)
    bytes.writeUInt32LE(attributes, 0)
    bytes.writeUInt32LE(value, 4)
    const path = join(variables, name)
    // The kernel makes variables that it does not know immutable. `chattr` fails if the variable does not exist yet.
    await run(['chattr', '-i', path]).catch(() => undefined)
    await writeFile(path, bytes)
  }
  return {
    async registerLoader({ disk, partition, path, label, behind }) {
      const listing = await efibootmgr()
      if (listing === undefined) return false
      const place = ['--disk', disk, '--part', String(partition)]
      const loader = ['--loader', `\\${path.replaceAll('/', '\\')}`, '--label', label]
      // `--create` puts the entry first.
      const how = behind === undefined ? '--create' : '--create-only'
      const create = async (): Promise<boolean> =>
        (await efibootmgr('--quiet', how, ...place, ...loader)) !== undefined
      // Create the new entry first. If there was no room for it, try again without the old ones.
      let isMade = await create()
      const previous = entriesNamed(listing, label)
      for (const number of previous) await efibootmgr('--quiet', '--bootnum', number, '--delete-bootnum')
      isMade ||= previous.length > 0 && (await create())
      if (isMade && behind !== undefined) await putBehind(label, behind)
      return isMade
    },
    async startNext(label) {
      const number = entriesNamed((await efibootmgr()) ?? '', label)[0]
      return number !== undefined && (await efibootmgr('--quiet', '--bootnext', number)) !== undefined
    },
    async readCounter() {
      const count = await readNumber(counterName)
      if (count !== undefined) return count
      // There is no counter yet: 0 if the machine has UEFI variables at all.
      return (await readFile(join(variables, 'BootOrder-8be4df61-93ca-11d2-aa0d-00e098032b8c')).catch(
        () => undefined,
      )) === undefined
        ? undefined
        : 0
    },
    writeCounter: (value) => writeNumber(counterName, value),
    wasInstalled: async () => (await readNumber(installedName)) === 1,
    async noteInstalled(isInstalled) {
      if (((await readNumber(installedName)) === 1) === isInstalled) return
      await writeNumber(installedName, isInstalled ? 1 : 0).catch(() => undefined)
    },
  }
}

/** Numbers of the entries with a label in what efibootmgr prints. */
export function entriesNamed(listing: string, label: string): readonly string[] {
  return listing.split('\n').flatMap((line) => {
    const found = /^Boot([0-9A-Fa-f]{4})\*?\s+([^\t]*)/.exec(line)
    return found !== null && found[2]?.trim() === label ? [found[1]!] : []
  })
}
