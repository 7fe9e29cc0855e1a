import { withOwnFiles } from '../client/folder/own-files.ts'
import { printable } from '../client/review.ts'
import { nodeDomain } from '../core/model/node-names.ts'
import type { ExitCode } from '../errors/index.ts'
import { readSavedText } from '../system/saved-text.ts'
import { clientOf, optionsOf } from './agent-access.ts'
import { checkedConfig } from './checked-config.ts'
import type { Invocation } from './command.ts'
import { folderOf } from './site-defaults.ts'

/** `muster config import`. */
export async function importConfig(invocation: Invocation): Promise<ExitCode> {
  const site = folderOf(invocation)
  const say = (line: string): void => void invocation.terminal.stderr.write(`${printable(line)}\n`)
  await checkedConfig(site.path('config'), invocation.terminal)
  const before = readSavedText(site.path('config'))
  const { items } = await (await clientOf(invocation)).machines(optionsOf(invocation))
  let [text, isComplete] = [before, true]
  for (const { nodeId, name, report } of items) {
    if (report?.ownFiles.length === 0) continue
    const others = items.flatMap((other) => (other.nodeId === nodeId ? [] : (other.report?.hardware ?? [])))
    const client = report && (await clientOf({ ...invocation, host: `${name}.${nodeDomain}` }))
    const own = await client?.ownConfig(optionsOf(invocation))
    const result = own
      ? withOwnFiles(text, { ...own, hardware: { ...own.hardware, name } }, others)
      : { fault: 'it is offline, or runs a muster older than 0.6.0' }
    if ('fault' in result) {
      say(`${name} is left out: ${result.fault}.`)
      isComplete = false
    } else if (result.text !== text) {
      say(`${name}: took ${own?.files.map((file) => file.name).join(', ')}.`)
      text = result.text
    }
  }
  if (text !== before) await site.write('config', text)
  say(
    text === before
      ? 'There is nothing to add to site.yaml.'
      : 'Run `muster config apply` before you edit these rules. No node restarts for them.',
  )
  return isComplete ? 0 : 1
}
