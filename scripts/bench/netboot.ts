// Ten machines download an image at once: from `muster netboot`, and from busybox' httpd. Each has its own namespace.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { smallIso } from '../../test/os/netboot/small-iso.ts'
import { createNetLab } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'

const machines = 10
const rootBytes = 256 * 2 ** 20

export async function measureNetboot(runs: number, bundle: string): Promise<Figure[]> {
  const plans = Array.from({ length: machines + 1 }, (_, index) => ({ ipv4: `10.9.0.${index + 1}/24` }))
  await using lab = await createNetLab('bench-boot', plans)
  const directory = mkdtempSync(join(tmpdir(), 'muster-bench-'))
  try {
    lab.host(0).node(bundle, 'netboot', smallIso(directory, '{}', rootBytes).iso)
    lab.host(0).spawn('busybox', ['httpd', '-f', '-p', '80', '-h', join(directory, 'muster')])
    const megabytesPerSecond = async (port: number): Promise<number> => {
      const curl =
        'curl --noproxy * -fsS --retry 5 --retry-connrefused -o /dev/null -w %{size_download}'.split(' ')
      const begin = performance.now()
      await Promise.all(
        lab.hosts.slice(1).map(async ({ name }) => {
          const { stdout } = await promisify(execFile)('ip', [
            'netns',
            'exec',
            name,
            ...curl,
            `http://10.9.0.1:${port}/root.img`,
          ])
          if (Number(stdout) !== rootBytes) throw new Error(`port ${port} sent ${stdout} bytes`)
        }),
      )
      return (machines * rootBytes) / 1_000 / (performance.now() - begin)
    }
    const pairs: (readonly [own: number, busybox: number])[] = []
    for (let run = 0; run <= runs; run++)
      pairs.push([await megabytesPerSecond(4_712), await megabytesPerSecond(80)])
    // The first pair has waited for the servers to start.
    pairs.shift()
    const what = `netboot: ${machines} downloads at once`
    return [
      { what, unit: 'MB/s', values: pairs.map(([own]) => own) },
      { what: `${what}, busybox httpd`, unit: 'MB/s', values: pairs.map(([, busybox]) => busybox) },
      {
        what: `${what}, against busybox`,
        unit: 'x',
        goal: { of: 'p50', least: 0.8 },
        values: pairs.map(([own, busybox]) => own / busybox),
      },
    ]
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
