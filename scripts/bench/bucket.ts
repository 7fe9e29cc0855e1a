import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { callAgent } from '../../src/api/call.ts'
import { k3sVersion } from '../../src/cli/k3s-release.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { descendantsOf } from '../../src/lab/processes.ts'
import { readIfPossible } from '../../src/system/files.ts'
import { startMinio } from '../../test/support/minio.ts'
import { createNetLab, type NetHost } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'
import { sharedMegabytes } from './memory.ts'

/** The agent has collected its garbage by then, and its next status is not yet due. */
const restMs = 90_000

/** Compares idle agents that have written their site's status to a bucket with as many that have written it to a directory. */
export async function measureBucket(runs: number, bundle: string): Promise<readonly Figure[]> {
  const plans = Array.from({ length: 2 * runs + 1 }, (_, index) => ({ ipv4: `192.0.2.${index + 1}/24` }))
  using directory = mkdtempDisposableSync(join(tmpdir(), 'muster-bench-'))
  await using lab = await createNetLab('bench', plans)
  await using bucket = await startMinio('192.0.2.1:9000', ['ip', 'netns', 'exec', lab.host(0).name])
  const k3s = join(directory.path, 'k3s')
  // A server writes the status even while its k3s starts.
  writeFileSync(
    k3s,
    `#!/bin/sh\n[ "$1" != --version ] || exec echo k3s version ${k3sVersion}+k3s1\nexec sleep 1d\n`,
    { mode: 0o755 },
  )
  const megabytesWith = async (backup: object, host: NetHost): Promise<number> => {
    const root = join(directory.path, host.name)
    const { token } = newNetwork({ name: 'bench' })
    const muster = { token, admission: 'open', bootstrap: { single: true, delay: '10s' }, backup }
    for (const path of ['etc/muster', 'offsite']) mkdirSync(join(root, path), { recursive: true })
    writeFileSync(join(root, 'etc/muster/site.yaml'), JSON.stringify({ muster }), { mode: 0o600 })
    const words = [process.execPath, bundle, 'agent', '--root', root, '--services', 'process', '--k3s', k3s]
    const agent = host.spawn('env', ['MALLOC_ARENA_MAX=1', ...words])
    const conditions = (): Promise<unknown> =>
      callAgent(join(root, 'run/muster/agent.sock'), 'GET', '/v1/status')
    while (!JSON.stringify(await conditions().catch(() => '')).includes('"Published"')) {
      if (agent.child.exitCode !== null) throw new Error(`the agent has ended: ${agent.stderr}`)
      await sleep(5_000)
    }
    await sleep(restMs)
    const isMuster = (pid: number): boolean =>
      readIfPossible(`/proc/${pid}/cmdline`)?.includes(bundle) === true
    return sharedMegabytes([agent.child.pid!, ...descendantsOf(agent.child.pid!).filter(isMuster)])
  }
  const all = await Promise.all(
    lab.hosts
      .slice(1)
      .map((host, index) =>
        megabytesWith(index < runs ? { directory: '/offsite' } : { s3: bucket.block }, host),
      ),
  )
  const [without, withBucket] = [all.slice(0, runs), all.slice(runs)]
  return [
    { what: 'idle, with an off-site directory', unit: 'MB', values: without },
    { what: 'idle, with a bucket', unit: 'MB', values: withBucket },
    {
      what: 'the difference',
      unit: 'MB',
      goal: { of: 'p50', most: 5 },
      values: withBucket.map((megabytes, index) => megabytes - without[index]!),
    },
  ]
}
