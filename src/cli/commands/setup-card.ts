import { existsSync } from 'node:fs'
import { join } from 'node:path'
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
  const { setUpCard } = await import('../../os/install/setup-card.ts')
  await setUpCard({ root, directory, device, config, say: (line) => void terminal.stderr.write(`${line}\n`) })
}
