import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { RunProgram } from '../../core/ports.ts'
import type { LoaderSettings } from '../model/loader-settings.ts'
import { loaderConfig, loaderVariables } from '../model/loader-settings.ts'
import type { LoaderMemory, TextFile } from '../ports.ts'

/** GUID of the variables of systemd-boot. */
const vendor = '4a67b082-0a4c-41cf-b6c7-440b29bb8c4f'

/** @param variables where efivarfs is mounted */
export async function readLoaderVariable(variables: string, name: string): Promise<string | undefined> {
  const bytes = await readFile(join(variables, `${name}-${vendor}`)).catch(() => undefined)
  // Four bytes of attributes, then UTF-16 with a zero at its end.
  return bytes?.subarray(4).toString('utf16le').replace(/\0.*$/s, '')
}

/** Port `LoaderMemory` with efivarfs and the loader's file on the boot partition. */
export function createLoaderMemory(
  { run }: { readonly run: RunProgram },
  { variables, file }: { readonly variables: string; readonly file: TextFile },
): LoaderMemory {
  const pathOf = (name: string): string => join(variables, `${name}-${vendor}`)
  return {
    async read(): Promise<LoaderSettings> {
      const found = await Promise.all(
        loaderVariables.map(async (name) => {
          const text = await readLoaderVariable(variables, name)
          return text === undefined ? [] : [[name, text]]
        }),
      )
      return {
        variables: Object.fromEntries(found.flat()) as LoaderSettings['variables'],
        file: await file.load().catch(() => undefined),
      }
    },
    async forget(setting) {
      if (setting === 'loader.conf') return file.save(loaderConfig)
      // The kernel makes some variables immutable.
      await run(['chattr', '-i', pathOf(setting)]).catch(() => undefined)
      await rm(pathOf(setting))
    },
  }
}
