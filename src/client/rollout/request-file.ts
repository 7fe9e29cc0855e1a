import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isConfigSecret } from '../../components/config-request.ts'
import { usage } from '../../errors/index.ts'
import { readIfPossible, writeDurably } from '../../system/files.ts'

/** `--export site.yaml` is an easy mistake, and would destroy the configuration. Throws ERR_USAGE. */
export function refuseOtherFile(path: string): void {
  const text = readIfPossible(path)
  if (text && !isConfigSecret(text))
    throw usage(`${path} is not an exported request: give --export a file of its own`)
}

export async function saveRequest(path: string, secret: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  await writeDurably(path, secret, 0o644)
}
