import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { ConfigSource } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { checkedConfig } from '../checked-config.ts'
import type { Invocation } from '../command.ts'

/** `muster machine setup-card`. */
export async function setupCard({ words, terminal }: Invocation, root: string): Promise<void> {
  const { card } = await import('../../os/model/card.ts')
  const [directory = '', device = ''] = words
  const path = join(directory, card.configFile)
  if (!existsSync(path)) throw new MusterError('ERR_CARD', { detail: `it has no ${card.configFile}` })
  const config = await checkedConfig(path, terminal)
  await checkCanJoin(root, { path: card.configFile, text: config })
  const { setUpCard } = await import('../../os/install/setup-card.ts')
  await setUpCard({ root, directory, device, config, say: (line) => void terminal.stderr.write(`${line}\n`) })
}

/** The setup removes the only place where the file of a board without a screen can be corrected. Throws ERR_CARD. */
async function checkCanJoin(root: string, file: ConfigSource): Promise<void> {
  const { readConfig } = await import('../../config/index.ts')
  const { imageSources } = await import('../../os/boot/gather-config.ts')
  const { wpaSupplicant } = await import('../../os/boot/wifi.ts')
  const refusal = (why: string): MusterError => new MusterError('ERR_CARD', { detail: `${file.path} ${why}` })
  const { config } = readConfig([...imageSources(root), file], 'machine')
  if (config === undefined) throw refusal("contradicts the image's own configuration")
  if ((config.token ?? config.tokenFile) === undefined) throw refusal('has no token')
  if (config.machine.wifi !== undefined && !existsSync(join(root, wpaSupplicant)))
    throw refusal('has `wifi`, but the image was built without --wifi')
}
