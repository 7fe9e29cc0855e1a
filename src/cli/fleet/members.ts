import { addSites, removeSites } from '../../client/fleet/members.ts'
import { listed } from '../../core/status/phrases.ts'
import type { Invocation } from '../command.ts'

export async function add({ words, flags, terminal }: Invocation): Promise<void> {
  const path = flags.text('file')!
  const options = {
    name: flags.text('name'),
    channels: flags.texts('channel'),
    directory: flags.text('directory'),
  }
  for (const { name, channels } of await addSites(path, words, options))
    terminal.stdout.write(
      `${path} lists ${name}, on ${channels.length > 0 ? listed(channels) : 'no channel'}.\n`,
    )
}

export async function remove({ words, flags, terminal }: Invocation): Promise<void> {
  const path = flags.text('file')!
  await removeSites(path, words)
  terminal.stdout.write(`Removed ${listed(words)} from ${path}.\n`)
}
