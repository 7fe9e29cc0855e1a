import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { MusterError } from '../../errors/index.ts'
import type { GatheredSource } from '../../os/boot/gather-config.ts'
import type { Machine } from '../../os/boot/machine.ts'
import { readGivenBytes, savedText } from '../../system/saved-text.ts'
import { requireValid } from '../checked-config.ts'
import type { Invocation } from '../command.ts'

/** `muster machine setup-card`. */
export async function setupCard({ words, terminal }: Invocation, machine: Machine): Promise<void> {
  const { card } = await import('../../os/model/card.ts')
  const { seedSources } = await import('../../os/boot/gather-config.ts')
  const [directory = '', device = ''] = words
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const path = join(directory, card.configFile)
  const own = existsSync(path)
    ? [{ name: '20_medium.yaml', path, ...savedText(await readGivenBytes(path, terminal.stdin)) }]
    : []
  const isTemplate = existsSync(join(directory, card.templateFile))
  const seed = isTemplate ? await seedSources(machine) : undefined
  for (const note of seed?.notes ?? []) say(note)
  if (seed?.leftOut.length) throw new MusterError('ERR_SEED', { detail: seed.leftOut.join('; ') })
  const sources = [...own, ...(seed?.sources ?? [])]
  if (sources.length === 0) throw new MusterError('ERR_CARD', { detail: `it has no ${card.configFile}` })
  await requireValid(sources, terminal)
  await checkCanJoin(machine.root, sources)
  const { setUpCard } = await import('../../os/install/setup-card.ts')
  await setUpCard({ root: machine.root, directory, device, sources, isTemplate, say })
}

/** The setup removes the only place where the file of a board without a screen can be corrected. Throws ERR_CARD. */
async function checkCanJoin(root: string, sources: readonly GatheredSource[]): Promise<void> {
  const { readConfig } = await import('../../config/index.ts')
  const { imageSources } = await import('../../os/boot/gather-config.ts')
  const { onMachine } = await import('../../system/hardware.ts')
  const { wpaSupplicant } = await import('../../os/boot/wifi.ts')
  const refusal = (why: string): MusterError =>
    new MusterError('ERR_CARD', { detail: `its configuration ${why}` })
  const { config } = readConfig(onMachine([...imageSources(root), ...sources], root), 'machine')
  if (config === undefined) throw refusal("contradicts the image's own")
  if ((config.token ?? config.tokenFile) === undefined) throw refusal('has no token')
  if (config.machine.wifi !== undefined && !existsSync(join(root, wpaSupplicant)))
    throw refusal('has `wifi`, but the image was built without --wifi')
}
