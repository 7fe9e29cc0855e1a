// Proves that commands name the data that they destroy, and that ^C at a terminal then saves it. `reset` has its own test.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { runCommandLine } from '../../src/cli/run.ts'
import { readDataDiskRecords, saveDataDiskRecord } from '../../src/os/install/data-disk-store.ts'
import { DirectoryMachine } from '../os/boot/directory-machine.ts'
import { fakeImage } from '../os/install/support/fake-image.ts'
import { imageKeyPem, writeImage } from '../os/registry/mock.ts'
import { muster } from './fake-agent.ts'

let machine: DirectoryMachine
beforeEach(() => void (machine = new DirectoryMachine()))
afterEach(() => machine.remove())

/** Presses ^C as soon as the command offers it. Returns what it has printed until then. */
async function cancel(...words: readonly string[]): Promise<string> {
  const [stop, stderr] = [new AbortController(), new PassThrough()]
  let printed = ''
  stderr.on('data', (line) => {
    printed += String(line)
    if (printed.includes('Ctrl-C')) stop.abort('SIGINT')
  })
  const stdin = Object.assign(new PassThrough(), { isTTY: true })
  const code = await runCommandLine(
    words,
    { stdin, stdout: new PassThrough(), stderr, environment: {} },
    stop.signal,
  )
  expect({ code, printed }).toEqual({ code: 1, printed: expect.stringMatching(/Ctrl-C to cancel.\n$/) })
  return printed
}

function fileWith(name: string, text: string): string {
  machine.file(`/${name}`, text)
  return join(machine.root, name)
}

it('install', async () => {
  const { root } = machine
  const data = 'data'.repeat(1_024)
  const disk = fileWith('disk', data)
  const image = [
    '--source',
    `dir:${writeImage(root, fakeImage({ version: '1' }))}`,
    '--verify-key',
    fileWith('image.pem', imageKeyPem),
  ]
  expect(await cancel('install', '--wipe', '--device', disk, '--root', root, ...image)).toContain(
    `erases all data in ${disk}`,
  )
  expect(readFileSync(disk, 'utf8')).toBe(data)
})

it('machine forget-disk, which a script runs without a pause', async () => {
  const { root } = machine
  const record = { name: 'a', mount: '/data', uuid: '1', description: 'a disk', isFormatted: true, key: '00' }
  await saveDataDiskRecord(root, 'a', record)
  const words = ['machine', 'forget-disk', 'a', '--root', root]
  expect(await cancel(...words)).toContain('/data on a disk, and deletes its key')
  expect(await readDataDiskRecords(root)).toEqual([record])
  expect(await muster(words)).toMatchObject({ code: 0, stderr: expect.not.stringContaining('Ctrl-C') })
  expect(await readDataDiskRecords(root)).toEqual([])
})
