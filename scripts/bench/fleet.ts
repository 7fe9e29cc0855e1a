// `muster fleet status` for a thousand sites in MinIO, against rclone copying the same objects.
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { putObject } from '../../src/adapters/backups/s3.ts'
import { addSites } from '../../src/client/fleet/members.ts'
import { run } from '../../src/lab/run.ts'
import { freePort } from '../../src/lab/vm/free-port.ts'
import { PaperFleet } from '../../test/support/fleet.ts'
import { startMinio } from '../../test/support/minio.ts'
import type { Figure } from './figures.ts'

const count = 1_000

export async function measureFleet(runs: number, bundle: string): Promise<Figure[]> {
  using fleet = new PaperFleet()
  await using bucket = await startMinio(`127.0.0.1:${await freePort()}`)
  const { target } = bucket
  const sites = Array.from({ length: count }, (_, at) => fleet.site(`shop-${at}`, { s3: bucket.block }))
  await addSites(
    fleet.file,
    sites.map(({ config }) => config),
    { channels: ['stable'] },
  )
  for (const site of sites) {
    const content = site.signed()
    await putObject(target, {
      name: site.object,
      content,
      bytes: content.length,
      signal: AbortSignal.timeout(60_000),
    })
  }
  const environment = { ...bucket.environment, PATH: process.env['PATH'], HOME: fleet.directory }
  const timed = async (seconds: number[], words: readonly string[]): Promise<string> => {
    const startedAt = performance.now()
    const { code, stdout, stderr } = await run(words, { environment })
    seconds.push((performance.now() - startedAt) / 1_000)
    assert.equal(code, 0, stderr)
    return stdout
  }
  // As many requests at a time as muster makes, and none for an object's date.
  const rclone = `rclone copy --s3-provider Minio --s3-env-auth --s3-endpoint ${target.endpoint} --transfers 32 --use-server-modtime`
  const [own, copied]: [number[], number[]] = [[], []]
  for (let round = 0; round < runs; round++) {
    const copy = join(fleet.directory, `copy-${round}`)
    const shown = await timed(own, [process.execPath, bundle, 'fleet', 'status', '--file', fleet.file])
    await timed(copied, [...rclone.split(' '), `:s3:${target.bucket}`, copy])
    assert.ok(shown.includes(`${count} healthy`) && readdirSync(copy).length === count)
  }
  return [
    { what: `fleet status of ${count} sites`, unit: 's', values: own },
    { what: 'rclone copy of their statuses', unit: 's', values: copied },
    {
      what: 'fleet status, relative to rclone',
      unit: 'x',
      values: own.map((seconds, at) => seconds / copied[at]!),
      goal: { of: 'p50', most: 2 },
    },
  ]
}
