import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { MusterClient } from '../../../src/client/client.ts'
import { newOperatorKey, writeOperatorKey } from '../../../src/client/operator.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { diskPath } from '../../../src/lab/machine/disk.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { readTable, regionOf } from '../../../src/os/install/read-table.ts'
import { keyPaths, luksCopyBytes, partitionNames, systemPaths } from '../../../src/os/model/layout.ts'
import { readToken } from '../../../src/os/secure/luks-header.ts'
import { newRecoveryKey } from '../../../src/os/secure/recovery-key.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'

/**
 * The site keeps the worker's recovery key: for new operator keys, while the worker is down, and in backups. Its disk gets a
 * real LUKS2 header, and it stays off. test/vm/secure-boot.vm.ts has the rest of an encrypted machine.
 */
export async function checkRecoveryKeys(lab: Lab, server: string, worker: string): Promise<void> {
  const directory = mkdtempSync(join(lab.state.directory, 'recovery-keys-'))
  const at = (name: string): string => join(directory, name)
  const patience = { timeout: 90_000 * timeFactor, interval: 500 }
  const { root } = lab.hosts.find(({ name }) => name === worker)!
  const recoveryKey = newRecoveryKey()
  const installer = createInstaller()
  const disk = await installer.openDisk(join(root, diskPath), 'write')
  const config = regionOf((await readTable(disk))!, partitionNames.config, disk)!
  const volume = { key: randomBytes(64), passphrase: recoveryKey, label: '' }
  await disk.write(
    config.offset,
    (await installer.openPlatform('').makeHeader(volume)).subarray(0, 2 * luksCopyBytes),
  )
  const files = {
    [join(systemPaths.config, keyPaths.recovery)]: recoveryKey,
    [systemPaths.unlocked]: 'recovery-key',
  }
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), `${text}\n`)
  }
  await lab.restart(worker)

  const client = new MusterClient({ socket: lab.socket(server), key: operatorKeyOf(lab.state) })
  const own = new MusterClient({ socket: lab.socket(worker) })
  const message = async (): Promise<string | undefined> =>
    (await own.conditions()).items.find(({ type }) => type === 'DiskEncrypted')?.message
  await expect.poll(message, patience).toContain('encrypted. The recovery key is on 1 other node.')
  const isEncrypted = async (): Promise<unknown> =>
    Object.fromEntries(
      (await client.site()).nodes.map(({ name, report }) => [name, report?.protection?.isEncrypted]),
    )
  await expect.poll(isEncrypted, patience).toEqual({ [server]: false, [worker]: true })

  const deputyKey = newOperatorKey()
  await writeOperatorKey(at('deputy.key'), deputyKey)
  const deputy = new MusterClient({ socket: lab.socket(server), key: at('deputy.key') })
  await expect(deputy.recoveryKey({ node: worker })).rejects.toMatchObject({ code: 'ERR_RECOVERY_KEY' })
  await client.addOperatorKey(at('deputy.key'))
  const inBackup = async (): Promise<string> => {
    await client.saveBackup(at('site.age'))
    return new MusterClient({ key: at('deputy.key') }).recoveryKey({
      node: worker,
      backup: at('site.age'),
    })
  }
  await expect.poll(inBackup, patience).toBe(recoveryKey)

  expect((await own.events()).items.filter(({ code }) => code === 'RecoveryKeyUsed')).toHaveLength(1)

  await lab.cutPower(worker)
  await lab.restart(server)
  await until(lab, 'the server is back', 60, (all) => all.has(server))
  const words = ['muster', 'recovery-key', worker, '--operator-key', operatorKeyOf(lab.state)]
  expect(await lab.exec(server, words)).toMatchObject({ code: 0, stdout: `${recoveryKey}\n` })
  await expect(client.recoveryKey({ node: server })).rejects.toThrow('may not be encrypted')
  // What the locked machine shows.
  const items = await readToken(disk, config, 'muster-recovery')
  await disk.close()
  const { operators } = await client.access()
  expect(items).toEqual([
    `node:${worker}`,
    ...['code', 'qr'].flatMap((kind) =>
      operators.map((key) => expect.stringContaining(`${kind}:${key.slice(0, 12)}:`)),
    ),
  ])
  const code = items.find((item) => item.includes(deputyKey.publicKey.slice(0, 12)))!.split(':')[2]!
  expect(await deputy.recoveryKey({ code })).toBe(recoveryKey)
}
