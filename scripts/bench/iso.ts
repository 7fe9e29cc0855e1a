// `muster iso --base` against the previous release, and against copying the base. All end with the file on the disk; a copy
// into the page cache is shown too.
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { newNetwork } from '../../src/client/operator.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { testImageKey } from '../../test/support/image-key.ts'
import type { Figure } from './figures.ts'

/** Unlike `maxRSS`, this does not count what the parent process had. */
const printPeak = `data:text/javascript,import fs from 'node:fs';process.on('exit',()=>console.log(fs.readFileSync('/proc/self/status','utf8')))`

/** Its source builds its default base, and its bundle is measured. */
interface Version {
  readonly source: string
  readonly bundle: string
}

export function measureIso(runs: number, current: Version, previous: Version): readonly Figure[] {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-bench-'))
  writeFileSync(join(scratch.path, 'site.yaml'), `muster: {token: ${newNetwork({ name: 'bench' }).token}}\n`)
  const timed = (program: string, ...words: readonly string[]): { seconds: number; stdout: string } => {
    const begin = performance.now()
    const { status, stdout, stderr } = spawnSync(program, words, { cwd: scratch.path, encoding: 'utf8' })
    if (status !== 0) throw new Error(`${program} failed: ${stderr}`)
    return { seconds: (performance.now() - begin) / 1_000, stdout }
  }
  const key = ['--signing-key', testImageKey()]
  const versions = { current, previous }
  for (const [name, { source }] of Object.entries(versions))
    timed(process.execPath, source, 'image', 'build', '--as-base', '--k3s', 'none', ...key, '--out', name)
  const makeIso = (name: keyof typeof versions): ReturnType<typeof timed> => {
    const flags = ['--base', `${name}/muster.base`, '--config', 'site.yaml', '--k3s', 'none', ...key]
    const result = timed(process.execPath, '--import', printPeak, versions[name].bundle, 'iso', ...flags)
    rmSync(join(scratch.path, 'out'), { recursive: true })
    return result
  }
  const all = Array.from({ length: runs }, () => {
    const cached = timed('cp', '--reflink=never', 'current/muster.base', 'copy').seconds
    const synced = cached + timed('sync', 'copy').seconds
    rmSync(join(scratch.path, 'copy'))
    const { seconds, stdout } = makeIso('current')
    const megabytes = (Number(/VmHWM:\s*(\d+)/.exec(stdout)?.[1]) * 1_024) / 1e6
    return { seconds, cached, synced, megabytes, before: makeIso('previous').seconds }
  })
  const what = 'iso: from a base'
  return [
    { what, unit: 's', values: all.map(({ seconds }) => seconds) },
    {
      what: `${what}, against the previous release`,
      unit: 'x',
      goal: { of: 'p50', most: 1 },
      values: all.map(({ seconds, before }) => seconds / before),
    },
    {
      what: `${what}, against cp and sync`,
      unit: 'x',
      goal: { of: 'p50', most: 3 },
      values: all.map(({ seconds, synced }) => seconds / synced),
    },
    {
      what: `${what}, against cp alone`,
      unit: 'x',
      values: all.map(({ seconds, cached }) => seconds / cached),
    },
    {
      what: `${what}, peak memory`,
      unit: 'MB',
      goal: { of: 'max', most: 200 },
      values: all.map(({ megabytes }) => megabytes),
    },
  ]
}
