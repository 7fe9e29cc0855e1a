// `muster iso --base` against copying the base. Both end with the file on the disk; a copy into the page cache is shown too.
import { spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { newNetwork } from '../../src/client/operator.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { testImageKey } from '../../test/support/image-key.ts'
import { isoOf } from '../../test/vm/support/images.ts'
import type { Figure } from './figures.ts'

/** Unlike `maxRSS`, this does not count what the parent process had. */
const printPeak = `data:text/javascript,import fs from 'node:fs';process.on('exit',()=>console.log(fs.readFileSync('/proc/self/status','utf8')))`

export function measureIso(
  runs: number,
  bundle: string,
  base = join(dirname(isoOf('a')), 'muster.base'),
): readonly Figure[] {
  using scratch = scratchDirectory(join(tmpdir(), 'muster-bench-'))
  writeFileSync(join(scratch.path, 'site.yaml'), `muster: {token: ${newNetwork({ name: 'bench' }).token}}\n`)
  const timed = (program: string, ...words: readonly string[]): { seconds: number; stdout: string } => {
    const begin = performance.now()
    const { status, stdout, stderr } = spawnSync(program, words, { cwd: scratch.path, encoding: 'utf8' })
    if (status !== 0) throw new Error(`${program} failed: ${stderr}`)
    return { seconds: (performance.now() - begin) / 1_000, stdout }
  }
  const flags = ['--base', base, '--config', 'site.yaml', '--key', testImageKey()]
  const all = Array.from({ length: runs }, () => {
    const cached = timed('cp', '--reflink=never', base, 'copy').seconds
    const synced = cached + timed('sync', 'copy').seconds
    rmSync(join(scratch.path, 'copy'))
    const { seconds, stdout } = timed(process.execPath, '--import', printPeak, bundle, 'iso', ...flags)
    rmSync(join(scratch.path, 'out'), { recursive: true })
    return { seconds, cached, synced, megabytes: (Number(/VmHWM:\s*(\d+)/.exec(stdout)?.[1]) * 1_024) / 1e6 }
  })
  const what = 'iso: from a base'
  return [
    { what, unit: 's', values: all.map(({ seconds }) => seconds) },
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
