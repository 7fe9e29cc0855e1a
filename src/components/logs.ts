import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { runProgram } from '../adapters/exec.ts'
import { units } from '../adapters/k3s/layout.ts'
import { errorText } from '../errors/index.ts'

const linesMax = 1_000
const bytesMax = 512 * 1_024

/** The ends of the logs of the agent and of k3s. One that cannot be read is a line that says why. */
export async function readLogs(
  root: string,
  services: 'systemd' | 'process',
): Promise<{ readonly log: string; readonly k3sLog: string }> {
  const k3s = Object.values(units)
  const [log, k3sLog] = await Promise.all(
    services === 'systemd'
      ? [journalOf(['muster']), journalOf(k3s)]
      : [
          endOf([join(root, 'var/log/muster.log')]),
          endOf(k3s.map((name) => join(root, 'var/lib/muster-services', name, 'log'))),
        ],
  )
  return { log, k3sLog }
}

async function journalOf(names: readonly string[]): Promise<string> {
  const command = [
    'journalctl',
    ...names.map((name) => `--unit=${name}.service`),
    `--lines=${linesMax}`,
    '--output=short-iso',
    '--no-pager',
  ]
  try {
    const { stdout, stderr } = await runProgram(command, { timeoutMs: 5_000, outputBytesMax: 8 * bytesMax })
    return stdout.length > bytesMax ? fromNextLine(stdout.slice(-bytesMax)) : stdout || stderr
  } catch (error) {
    return `cannot read the journal: ${errorText(error)}\n`
  }
}

async function endOf(paths: readonly string[]): Promise<string> {
  const ends = paths.map(async (path) => {
    await using file = await open(path, 'r')
    const position = Math.max(0, (await file.stat()).size - bytesMax)
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(bytesMax), position })
    const text = buffer.toString('utf8', 0, bytesRead)
    return position === 0 ? text : fromNextLine(text)
  })
  const texts = (await Promise.allSettled(ends)).flatMap((end) =>
    end.status === 'fulfilled' ? end.value : [],
  )
  return texts.length === 0 ? `there is no log at ${paths.join(' or ')}\n` : texts.join('')
}

/** The rest of a line could be the rest of a secret, without what shows that it is one. */
function fromNextLine(text: string): string {
  return text.slice(text.indexOf('\n') + 1 || text.length)
}
