import { basename } from 'node:path'
import type { MachineReport, OwnConfigResource } from '../../../api/machine-resources.ts'
import { clipped, lineCodec } from '../../../api/report-limits.ts'
import type { MachinePorts } from '../../../components/machine.ts'
import {
  changesAccounts,
  type ConfigSource,
  ownDigestOf,
  readConfig,
  siteFileOf,
} from '../../../config/index.ts'
import { boolean, type Codec, integer, list, oneOf, struct } from '../../../core/model/codec.ts'
import { type Hardware, hardwareListMax } from '../../../system/hardware.ts'

const textMax = 200
const word = lineCodec(textMax)
const words = list(word, hardwareListMax)

export const reportCodec: Codec<MachineReport> = struct({
  hardware: struct({
    serial: word,
    model: word,
    assetTag: word,
    arch: word,
    memoryGB: integer(),
    macs: words,
    devices: words,
    name: word,
  }),
  rules: words,
  ownFiles: list(struct({ name: word, digest: word }), hardwareListMax),
  hasOwnAccounts: boolean,
  pending: oneOf('nothing', 'live', 'agent', 'k3s', 'reboot'),
})

export async function machineReport(
  ports: MachinePorts,
  sources: readonly ConfigSource[],
): Promise<MachineReport> {
  const cut = (texts: readonly string[]): string[] =>
    texts.slice(0, hardwareListMax).map((text) => clipped(text, textMax))
  const files = ownFilesIn(sources)
  const own = readConfig(
    files.map(({ name, text }) => ({ path: name, text })),
    'machine',
  ).config
  return {
    hardware: ports.hardware(),
    rules: cut(readConfig(sources, 'machine').rules?.matched ?? []),
    ownFiles: files
      .slice(0, hardwareListMax)
      .map(({ name, text }) => ({ name: clipped(name, textMax), digest: ownDigestOf({ path: name, text }) })),
    hasOwnAccounts: own !== undefined && changesAccounts(own.machine),
    pending: await ports.pendingAction(),
  }
}

export function ownFilesIn(sources: readonly ConfigSource[]): OwnConfigResource['files'] {
  const site = sources.indexOf(siteFileOf(sources)!)
  return sources.flatMap(({ path, text }, index) =>
    index !== site && /^\s*[^#\s]/m.test(text)
      ? { name: basename(path), text, isBeforeSiteFile: index < site }
      : [],
  )
}

/** For a person who looks for the machine. What the owner has written comes first, since the text may be cut. */
export function descriptionOf({ model, serial, assetTag }: Hardware, location = ''): string {
  const parts = [location, model, serial && `serial number ${serial}`, assetTag && `asset tag ${assetTag}`]
  return clipped(
    parts
      .filter(Boolean)
      .map((part) => clipped(part, 100))
      .join(', '),
    256,
  )
}
