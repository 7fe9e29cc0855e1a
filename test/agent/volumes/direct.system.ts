// Proves, with real tar, that a volume moves exactly without a repository, and that no partial copy is ever placed.
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { expect, it } from 'vitest'
import { runProgram } from '../../../src/adapters/exec.ts'
import { Restic } from '../../../src/adapters/volumes/restic.ts'
import { Tar } from '../../../src/adapters/volumes/tar.ts'
import { Directories } from '../../../src/agent/features/volumes/protection/directories.ts'
import { localSteps } from '../../../src/agent/features/volumes/protection/local-steps.ts'
import { type Messages, schemas } from '../../../src/agent/features/volumes/protection/messages.ts'
import { Precedence } from '../../../src/agent/features/volumes/protection/precedence.ts'
import { Locks } from '../../../src/agent/features/volumes/work.ts'
import { siteResponseBytesMax } from '../../../src/core/model/site-ports.ts'
import { realTime } from '../../../src/system/time.ts'
import { newNode, newRoot, pathOf, peersOf, work } from './rig.ts'

const [server, a, b] = [newNode('server', true), newNode('a'), newNode('b')]
const [before, after] = [pathOf(0), pathOf(1)]
const sh = (cwd: string, script: string): string =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'latin1' })
const listing = `{ find . -printf '%p %y %m %U:%G %n %l %T@\\n'; find . -type f -exec cksum {} +; getfattr -RPhd .; du holes; } | sort`

function newMachine(ask?: unknown) {
  const [root, settings] = [newRoot(), { keepFree: 0 }]
  const tools = new Restic({ run: runProgram, scratch: root, hasSystemd: false })
  const directories = new Directories({ root, tools, durable: root, ...settings } as never)
  const parts = {
    tools,
    directories,
    settings,
    archives: new Tar(false),
    locks: new Locks(),
    precedence: new Precedence(realTime),
    peers: peersOf([server, a, b], { ask }),
  }
  return { directories, ...localSteps(parts as never, {} as never, {} as never) }
}

async function newMove(onPart: (part: number) => unknown = () => undefined) {
  const source = newMachine()
  const target = newMachine(async (_: string, kind: 'read', body: Messages['read'][0]) => {
    await onPart(body.part)
    // Every response is lost once.
    expect((await source.read(body, work, b.id)).length).toBeLessThan(siteResponseBytesMax)
    return source.read(schemas[kind][0].parse(body), work, b.id)
  })
  const held = source.directories.onDisk('held', before)
  mkdirSync(held, { recursive: true })
  sh(
    held,
    `head -c 3M /dev/urandom >rows; ln rows twin; ln -s /nowhere link; mkfifo pipe; truncate -s 64M holes
    echo 1 >"$(printf 'odd\\377')"; chown 70:71 . rows; chmod 2770 .; setfattr -n user.note -v hello . rows`,
  )
  const bytes = await source.send({ path: before, reader: b.id }, work, server.id)
  const receive = () =>
    target.receive({ path: after, from: { id: a.id, path: before }, bytes, isFinal: true }, work, server.id)
  return { source, target, held, receive }
}

it('keeps owners, attributes, holes and links, also if the target has to start over', async () => {
  let faults = 0
  const { source, target, held, receive } = await newMove(
    (part) => part === 2 && faults++ === 0 && Promise.reject(new Error('cut')),
  )
  await expect(source.read({ path: before, part: 0 }, work, a.id)).rejects.toThrow('interrupted')
  await expect(receive()).rejects.toThrow('cut')
  await receive()
  await target.directories.place(after)
  expect(sh(target.directories.onDisk('live', after), listing)).toBe(sh(held, listing))
})

it.each([
  ['the move is undone', /interrupted/],
  ['a file changes', /tar/],
])('places nothing if %s meanwhile', async (event, fault) => {
  const move: Awaited<ReturnType<typeof newMove>> = await newMove(
    (part) =>
      part === 1 &&
      (event === 'a file changes'
        ? sh(move.held, 'echo >>rows')
        : move.source.settle({ path: before, step: 'place' }, work, server.id)),
  )
  await expect(move.receive()).rejects.toThrow(fault)
  await expect(move.target.directories.place(after)).rejects.toThrow('not on this disk')
})
