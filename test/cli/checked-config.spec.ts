// Proves that a configuration is read from a pipe whose writer is slow to begin.
import { setTimeout } from 'node:timers/promises'
import { PassThrough } from 'node:stream'
import { expect, it } from 'vitest'
import { checkedConfig } from '../../src/cli/checked-config.ts'
import type { Terminal } from '../../src/cli/command.ts'

it('waits for what comes from a pipe', async () => {
  const [stdin, stderr] = [new PassThrough(), new PassThrough()]
  const read = checkedConfig('-', { stdin, stderr, environment: {} } as unknown as Terminal, 'agent')
  await setTimeout(50)
  stdin.end('#cloud-config\nmuster: {zone: a}\n')
  expect(await read).toBe('#cloud-config\nmuster: {zone: a}\n')
})
