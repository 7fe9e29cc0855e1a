// Proves that the images of a release are on the disk before they are pinned, with every `ctr` that can do that.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Containerd } from '../../../src/adapters/k3s/apps/containerd.ts'

it.each([
  ['--local run locally --sync-fs sync the file system', 'import --local --sync-fs -'],
  ['--local run locally', 'import --local -'],
  ['--no-unpack skip unpacking', 'import -'],
])('a ctr whose help says "%s" gets `%s`', async (help, expected) => {
  const directory = mkdtempSync(join(tmpdir(), 'muster-ctr-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const calls = join(directory, 'calls')
  const script = `shift; if [ "$2" = --help ]; then echo '${help}'; else echo "$*" >>"$0"; fi`
  const containerd = new Containerd({
    ctr: ['sh', '-c', script, calls],
    socket: directory,
    directory,
    imagesOfPods: async () => [],
  })
  const nothing = '0'.repeat(64)
  const image = { mediaType: 'a/b', manifest: { sha256: nothing, bytes: 0, list: nothing }, blobs: [] }
  await containerd.import(new Map([['web:1', image]]), () => '/dev/null', new AbortController().signal)
  expect(readFileSync(calls, 'utf8').trim().split('\n')).toEqual([
    'list',
    expected,
    expect.stringMatching(/^label web:1 /),
  ])
})
