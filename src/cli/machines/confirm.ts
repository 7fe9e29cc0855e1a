import { createInterface } from 'node:readline'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { ReadStream } from 'node:tty'
import type { MachineItem, MachineWatch } from '../../client/connect/machines.ts'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { diskAnswered, expectedAnswer } from '../../core/model/installer.ts'
import { MusterError, usage } from '../../errors/index.ts'
import type { Invocation } from '../command.ts'
import { lossText } from './text.ts'

/** Every machine gets time to answer, since two may have one name. With a slow one, a handshake can take 25 s and a request 20. */
const [searchMsMin, searchMsMax] = [2_000, 60_000]
const pollMs = 500
const discardMs = 100

/** `muster install confirm`. Throws ERR_ERASE. */
export async function confirmInstall(invocation: Invocation, watch: MachineWatch): Promise<void> {
  const { words, flags, terminal } = invocation
  const [name = ''] = words
  if (!flags.isSet('yes') && terminal.stdin.isTTY !== true)
    throw usage('cannot ask for confirmation without a terminal: pass --yes')
  const machine = await findMachine(invocation, watch, name)
  if (machine.erasable.length === 0)
    throw new MusterError('ERR_ERASE', {
      name,
      detail: `it is not asking (${machine.state}: ${machine.message})`,
    })
  const disks = machine.erasable.filter(({ path }) => path === (flags.text('disk') ?? path))
  if (disks.length === 0 || (disks.length > 1 && flags.isSet('yes')))
    throw usage(`--disk must be ${machine.erasable.map(({ path }) => path).join(' or ')}`)
  terminal.stderr.write(lossText(machine, disks, invocation.site?.settings().name))
  const disk = flags.isSet('yes') ? disks[0] : await askForDisk(invocation, disks)
  if (disk === undefined) throw new MusterError('ERR_ERASE', { name, detail: 'you did not confirm it' })
  await watch.erase(machine, disk)
  terminal.stderr.write(`${machine.name} is installing to ${disk.path}.\n`)
}

async function findMachine(
  { terminal, signal }: Invocation,
  watch: MachineWatch,
  name: string,
): Promise<MachineItem> {
  terminal.stderr.write(`Looking for ${name} on the network, for up to a minute.\n`)
  await watch.pollInstallers()
  for (const startedAt = performance.now(); ;) {
    await sleep(pollMs)
    signal.throwIfAborted()
    const waitedMs = performance.now() - startedAt
    const all = await watch.pollInstallers()
    const [machine, other] = all.filter((each) => [each.name, each.address, each.id].includes(name))
    if (other !== undefined)
      throw usage(
        `several machines are called ${name}: pass an address or id from \`muster get machines -o wide\``,
      )
    if (machine !== undefined && waitedMs >= searchMsMin) return machine
    if (waitedMs >= searchMsMax)
      throw new MusterError('ERR_ERASE', {
        name,
        detail: "no such machine runs from this site's install media",
      })
  }
}

/** Undefined if the owner declines, or the signal aborts. */
export async function askForDisk(
  { terminal: { stdin, stderr }, signal }: Pick<Invocation, 'terminal' | 'signal'>,
  disks: readonly ErasableDisk[],
): Promise<ErasableDisk | undefined> {
  await discardInput(stdin)
  if (!stdin.readable) return undefined
  stderr.write(`Type ${expectedAnswer(disks)} to confirm, or press Enter to keep the data: `)
  const lines = createInterface({ input: stdin, terminal: false, signal })
  const answer = await new Promise<string | undefined>((resolve) =>
    lines.once('line', resolve).once('close', () => resolve(undefined)),
  )
  lines.close()
  if (answer === undefined) stderr.write('\n')
  return diskAnswered(answer ?? '', disks)
}

/** What was typed before a question was meant for another one. Only raw mode yields an unfinished line. */
export async function discardInput(stdin: NodeJS.ReadableStream): Promise<void> {
  const keyboard = stdin instanceof ReadStream ? stdin : undefined
  keyboard?.setRawMode(true)
  stdin.resume()
  await sleep(discardMs)
  // In a busy process, the timer may fire before anything is read.
  await nextTurn()
  keyboard?.setRawMode(false)
}
