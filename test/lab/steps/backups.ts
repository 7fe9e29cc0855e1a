import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { MusterClient } from '../../../src/client/client.ts'
import { newOperatorKey, writeOperatorKey } from '../../../src/client/operator.ts'
import {
  parseOperatorKey,
  fileParts,
  unsealBackup,
  verifyingCrypto,
} from '../../../src/components/backup-reading.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, kube } from '../support/kubernetes.ts'

async function muster(lab: Lab, host: string, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, ['muster', ...words], '', {
    timeoutMs: 120_000 * timeFactor,
  })
  expect(code, stderr).toBe(0)
  return stdout
}

async function snapshotOf(path: string, keyPath: string): Promise<Buffer> {
  const parts: Uint8Array[] = []
  await unsealBackup(fileParts(path), {
    name: path,
    crypto: verifyingCrypto(),
    key: async () => parseOperatorKey(readFileSync(keyPath, 'utf8')),
    onSnapshot: async (part) => void parts.push(part),
  })
  return Buffer.concat(parts)
}

/** Two machines back each other up, and the worker still serves the backup after the server has died. */
export async function checkBackups(lab: Lab, server: string, worker: string): Promise<void> {
  const key = operatorKeyOf(lab.state)
  const fileAt = (name: string): string => join(lab.state.directory, name)
  const client = new MusterClient({ socket: lab.socket(worker), key })
  const copiedAfter = (id: string): Promise<string> =>
    eventually(
      lab,
      () => 'no new backup is on both nodes',
      60,
      async () => {
        const [newest] = (await client.backups()).items
        return newest?.holders.length === 2 && newest.id !== id ? newest.id : undefined
      },
    )

  // The first one needs no command.
  const first = await copiedAfter('')
  await expect
    .poll(() => muster(lab, worker, 'status'), { timeout: 20_000 * timeFactor })
    .toMatch(/Backup: .* old; 2 nodes have it .* If h\d is lost, a recovery loses/)

  const pod = {
    metadata: { name: 'written-before-the-backup' },
    spec: { containers: [{ name: 'a', image: 'a' }] },
  }
  expect((await kube(lab, 'POST', '/api/v1/namespaces/default/pods', pod)).status).toBe(201)
  expect(await muster(lab, worker, 'backup', fileAt('site.age'))).toContain('Saved backup')
  expect(statSync(fileAt('site.age')).mode & 0o777).toBe(0o600)
  expect(await muster(lab, worker, 'backup', 'verify', fileAt('site.age'), '--operator-key', key)).toContain(
    'is a valid backup',
  )
  const snapshot = await snapshotOf(fileAt('site.age'), key)
  expect(snapshot.includes(pod.metadata.name)).toBe(true)
  const requested = await copiedAfter(first)

  await writeOperatorKey(fileAt('deputy.key'), newOperatorKey())
  await client.addOperatorKey(fileAt('deputy.key'))
  const forDeputy = await copiedAfter(requested)

  await lab.cutPower(server)
  await lab.restart(worker)
  await until(lab, 'the worker is back', 60, (all) => all.has(worker))
  expect(await muster(lab, worker, 'backup', 'list')).toContain(forDeputy.slice(0, 12))
  await muster(lab, worker, 'backup', fileAt('last.age'), '--id', forDeputy.slice(0, 12))
  const deputy = new MusterClient({ key: fileAt('deputy.key') })
  expect(await deputy.verifyBackup(fileAt('last.age'))).toMatchObject({
    id: forDeputy,
    hasSiteConfig: true,
  })
  await expect(deputy.verifyBackup(fileAt('site.age'))).rejects.toMatchObject({ code: 'ERR_BACKUP_KEY' })
  await expect(client.takeBackup()).rejects.toMatchObject({ code: 'ERR_BACKUP_FAILED' })
  await lab.start(server)
}
