// Proves that only what is typed after the question can confirm erasing a disk.
import { PassThrough } from 'node:stream'
import { expect, it } from 'vitest'
import { askForDisk } from '../../src/cli/machines/confirm.ts'

const disk = { id: 'a', path: '/dev/a', hardware: '', content: 'ext4' }

it.each([
  ['erase\n', '\n', undefined],
  ['erase', '\n', undefined],
  ['\n', 'erase\n', disk],
])('with %j typed ahead, takes the answer %j', async (ahead, answer, expected) => {
  const [stdin, stderr] = [new PassThrough(), new PassThrough()]
  stdin.write(ahead)
  stderr.once('data', () => void setImmediate(() => stdin.write(answer)))
  const terminal = { stdin, stdout: stderr, stderr, environment: {} }
  expect(await askForDisk({ terminal, signal: new AbortController().signal }, [disk])).toBe(expected)
})
