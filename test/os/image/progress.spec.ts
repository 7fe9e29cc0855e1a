// Proves that a long build of an image is not silent.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { withHeartbeat } from '../../../src/os/image/progress.ts'
import { runProgram } from '../../../src/os/image/run.ts'

it('says that a stage goes on, until it ends', async () => {
  const said: string[] = []
  const work = async (): Promise<number> => {
    while (said.length < 2) await sleep(1)
    return 7
  }
  expect(await withHeartbeat('base', (line) => said.push(line), work, 2)).toBe(7)
  const count = said.length
  await sleep(10)
  expect(said).toHaveLength(count)
  expect(said[0]).toBe('  base still running, 0 s')
})

it('tells the steps of the program that makes the Debian root', async () => {
  const said: string[] = []
  const script = 'echo "I: downloading packages with apt..." >&2; echo "W: something" >&2; echo out'
  const out = await runProgram(['sh', '-c', script], { onProgress: (step) => said.push(step) })
  expect([out, said]).toEqual(['out\n', ['downloading packages with apt']])
})
