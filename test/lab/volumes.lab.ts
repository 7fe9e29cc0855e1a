// Proves that a database under constant writes keeps its rows through backups, a move, a dead node, and the loss of all
// machines, with real pods, restic and MinIO. Needs root.
//
//   MUSTER_TEST_NODES=1 MUSTER_TEST_DATABASE=postgres npm run test:lab -- test/lab/volumes.lab.ts
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll } from 'vitest'
import { defaultStorage } from '../../src/core/model/volumes.ts'
import { gateway } from '../../src/lab/addresses.ts'
import { startInBackground } from '../../src/lab/background.ts'
import { switchOf } from '../../src/lab/hosts.ts'
import { type Lab, openLab } from '../../src/lab/lab.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { realK3s, statuses, until } from '../support/site.ts'
import { provideMinio } from '../support/tools.ts'
import * as faults from './application/database-faults.ts'
import * as database from './application/database.ts'
import { settled } from './support/disasters.ts'
import { hostsOf } from './support/kubernetes.ts'
import { createVolumeSite } from './support/volumes.ts'
import { inOrder } from './support/scenarios.ts'

const nodes = Number(process.env['MUSTER_TEST_NODES'] ?? 3)
const kept = process.env['MUSTER_TEST_KEEP']
const [address, user, secret] = [`${gateway.address4}:9000`, 'laboratory', 'laboratory-secret']
let lab: Lab
let dismiss = (): void => undefined

const whole = (): Promise<unknown> => settled(lab, database.hostsOn(lab), nodes < 3 ? 1 : 3)

beforeAll(async () => {
  await database.useRestic()
  if (kept !== undefined && labHome.load(kept) !== undefined) return void (lab = openLab(kept))
  if (kept === undefined) dismiss = reapAfterThisProcess(labHome.directoryOf('volumes'))
  const s3 = { endpoint: `http://${address}`, bucket: 'shop', access_key_id: user, secret_access_key: secret }
  lab = await createVolumeSite(kept ?? 'volumes', nodes, realK3s, `  backup: ${JSON.stringify({ s3 })}\n`)
  const home = join(lab.state.directory, 'minio')
  mkdirSync(join(home, 'data/shop'), { recursive: true })
  const environment = {
    HOME: home,
    MINIO_ROOT_USER: user,
    MINIO_ROOT_PASSWORD: secret,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
  }
  await startInBackground(
    switchOf(lab.state),
    [await provideMinio(), 'server', '--address', address, join(home, 'data')],
    join(home, 'log'),
    environment,
  )
})

afterAll(async () => {
  if (kept === undefined) await lab?.down()
  dismiss()
})

async function loseAllMachines(): Promise<void> {
  const [file, credentials] = [join(lab.state.directory, 'site.age'), join(lab.state.directory, 'reader.env')]
  writeFileSync(credentials, `AWS_ACCESS_KEY_ID=${user}\nAWS_SECRET_ACCESS_KEY=${secret}\n`)
  const { code, stderr } = await lab.exec('h1', ['muster', 'backup', file, '--force'])
  assert.equal(code, 0, stderr)
  assert.ok((await database.backUp(lab)).places.includes('s3'))
  await Promise.all(lab.hosts.map(({ name }) => lab.cutPower(name)))
  await Promise.all(lab.hosts.map(({ name }) => lab.wipe(name)))
  await whole()
  await database.keepsRows(lab, () => bringBack('restore', file, '--s3-credentials', credentials))
}

/** Of two nodes, one is the server. */
async function placeOnWorker(): Promise<void> {
  if (nodes === 2 && !hostsOf(await statuses(lab), 'worker').includes(database.databaseHost(lab)))
    await database.moveDatabase(lab)
}

/** One server survives, without the volume. */
async function recover(): Promise<void> {
  const hosts = database.hostsOn(lab)
  const survivor = hosts.find((host) => host !== database.databaseHost(lab))
  const lost = hosts.filter((host) => host !== survivor)
  await database.backUp(lab)
  await Promise.all(lost.map((host) => lab.cutPower(host)))
  await until(lab, 'the survivor misses the others', 60, (said) => [...said.values()][0]?.members.alive === 1)
  await database.keepsRows(lab, () => bringBack('recover', '--lost', lost.join()))
  await Promise.all(lost.map((host) => lab.start(host)))
}

/** The command ends before it gets to the volumes, so the nodes themselves have to keep the pod from its old data. */
async function returnWithOldData(): Promise<void> {
  const [old, file] = [database.databaseHost(lab), join(lab.state.directory, 'before.age')]
  const { directory } = await database.backUp(lab)
  await database.succeed(lab, ['muster', 'backup', file, '--force'])
  await database.moveOffDeadHost(lab)
  await database.backUp(lab)
  await assert.rejects(database.signed(lab, 'restore', file, '--timeout', '1s'), /ERR_TIMEOUT/)
  await lab.start(old)
  await whole()
  assert.notEqual(database.databaseHost(lab), old)
  assert.ok(existsSync(join(hostOf(lab.state, old).root, defaultStorage, '.muster/aside', directory)))
  await database.keepsRows(lab, () => database.signed(lab, 'volume', 'move', database.claim))
  assert.notEqual(database.databaseHost(lab), old)
}

async function bringBack(...words: readonly string[]): Promise<string> {
  const output = await database.signed(lab, ...words)
  assert.match(output, /default\/till is on/)
  return output
}

/** A new machine takes its place. */
async function leave(): Promise<void> {
  await placeOnWorker()
  const host = database.databaseHost(lab)
  await lab.add()
  await whole()
  await database.keepsRows(lab, async () => {
    assert.doesNotMatch(
      await database.succeed(lab, ['sh', '-c', 'muster node leave 2>&1'], '', host),
      /strand/,
    )
    return ''
  })
  assert.notEqual(database.databaseHost(lab), host)
  await lab.cutPower(host)
}

const steps: Record<string, () => Promise<unknown>> = {
  starts: () => database.startDatabase(lab),
  'is read with plain restic': () => database.readWithPlainRestic(lab),
  'passes its check in 20 backups': () => database.checkBackups(lab),
  'is restored in place': () =>
    database.keepsRows(lab, () => database.signed(lab, 'volume', 'restore', 'till')),
  'is restored to a new claim and to a directory': () => database.restoreElsewhere(lab),
  'thaws if the agent is killed': () => faults.killAgentInPause(lab),
  ...(nodes > 1 && {
    moves: () => database.moveDatabase(lab),
    'is restored from a damaged repository': () => faults.damageRepository(lab),
    'is reported if its holders are full': () => faults.fillHolders(lab),
    'refuses a second move': () => faults.moveTwice(lab),
    'survives a power cut in a move': () => faults.cutPowerInMove(lab),
    'survives a dead node': () => placeOnWorker().then(() => database.loseDatabaseHost(lab)),
  }),
  ...(nodes > 2 && {
    'comes back with recover': recover,
    'does not start on a node that returns with old data': returnWithOldData,
  }),
  'survives the loss of all machines': loseAllMachines,
  ...(nodes > 1 && {
    'follows when its node leaves': leave,
    'is restored after its claim was deleted in a move': () => faults.deleteClaimInMove(lab),
  }),
  'is deleted with its claim': () => database.deleteDatabase(lab),
}

const define = inOrder()
for (const [title, play] of Object.entries(steps)) define(`the database ${title}`, () => whole().then(play))
