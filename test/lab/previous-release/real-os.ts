// The previous release makes an ISO with an application and a volume, and three hosts boot its real root. This code upgrades
// them while a client writes. After each step, the application has every row that it acknowledged. Needs root.
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { levelMax } from '../../../src/core/model/level.ts'
import { clearLab } from '../../../src/lab/down.ts'
import { labHome } from '../../../src/lab/state.ts'
import { version } from '../../../src/version.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { realK3s } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { previousRelease, releasedSource } from '../support/release.ts'
import { inOrder } from '../support/scenarios.ts'
import {
  answerTo,
  checkRows,
  committedRows,
  resetCommitted,
  storedRows,
  whileWriting,
  writeLedger,
} from '../whole/ledger.ts'
import { Owner } from '../whole/owner.ts'

const owner = new Owner('previous-os')
const hosts = ['h1', 'h2', 'h3']
const patience = { timeout: 600_000 * timeFactor, interval: 3_000 }
const k3sFlag = realK3s === undefined ? '--k3s none' : ''

/** With the command that the owner has installed last. */
const muster = (words: string): Promise<string> => owner.on('laptop', `${owner.home}/bin/muster ${words}`)
const nameOf = (host: string): Promise<string> => owner.on(host, 'uname -n')
const identities = (): Promise<string> =>
  owner.on('h1', 'kubectl -n ledger get pvc,service,deployment -o jsonpath={.items[*].metadata.uid}')

export function upgradeRealOs(): void {
  const running = new AsyncDisposableStack()
  const define = inOrder()
  let saved = { rows: [] as readonly string[], at: '' }
  let objects = ''

  const step = (title: string, play: () => Promise<unknown>): void =>
    define(`keeps every row: ${title}`, async () => {
      const { lab } = owner
      await whileWriting(lab, play)
      await checkRows(lab)
      for (const host of hosts) expect(await owner.on(host, 'systemctl --failed --no-legend'), host).toBe('')
      process.stdout.write(`         ${committedRows(lab).length} rows\n`)
    })

  beforeAll(async () => {
    for (const path of [labHome.directoryOf(owner.name), owner.home])
      running.defer(reapAfterThisProcess(path))
    running.defer(() => clearLab(owner.name).then(() => owner.remove()))
    await installPrevious()
  })
  afterAll(() => running.disposeAsync())

  step('the previous release serves', async () => {
    await muster(`kubeconfig --wait --timeout ${400 * timeFactor}s`)
    await expect.poll(() => muster('app status'), patience).toMatch(/ledger .* running/)
    expect(await releases()).toEqual([previousRelease, previousRelease, previousRelease])
    objects = await identities()
  })

  define('the previous release backs the volume up', async () => {
    const rows = committedRows(owner.lab)
    await muster('volume backup ledger/rows')
    saved = { rows, at: new Date().toISOString() }
  })

  step('two nodes are upgraded, and an annotation holds the third', async () => {
    await owner.installTarball()
    await owner.buildBase('1.1.0')
    await owner.on('h1', `kubectl annotate node ${await nameOf('h3')} muster/hold=stocktaking`)
    await muster(`iso --base ${owner.home}/1.1.0/muster.base ${k3sFlag}`)
    await muster('rollout start --no-wait')
    await expect
      .poll(() => owner.on('h3', 'kubectl get osrollout'), patience)
      .toMatch(/ 3 +2 +Unknown +Held /)
    expect(await releases()).toEqual([version, version, previousRelease])
  })

  step('the volume moves to each release, and is backed up there', async () => {
    const pod = await owner.on('h1', 'kubectl -n ledger get pods -o jsonpath={..nodeName}')
    for (const host of pod === (await nameOf('h3')) ? ['h1', 'h3'] : ['h3', 'h1']) {
      await muster(`volume move ledger/rows --yes --to ${await nameOf(host)}`)
      await muster('volume backup ledger/rows')
    }
  })

  step('the half-upgraded site takes a release that this code has built', () => release('1.1.0'))

  step('the last node is upgraded, and the level rises', async () => {
    await owner.on('h1', `kubectl annotate node ${await nameOf('h3')} muster/hold-`)
    await expect.poll(() => owner.on('h1', 'kubectl get osrollout'), patience).toMatch(/ 3 +3 +True /)
    expect(await releases()).toEqual([version, version, version])
    const access = async (): Promise<unknown> => JSON.parse(await muster('access -o json'))
    await expect.poll(access, patience).toMatchObject({ level: levelMax })
  })

  step('the application goes back to what the previous release has built', async () => {
    await muster('app rollback ledger')
    await answerTo(owner.lab, '/', /^1\.0\.0$/)
    expect(await identities()).toBe(objects)
  })

  define("the previous release's backup is restored", async () => {
    const { lab } = owner
    await muster(`volume restore ledger/rows --yes --at ${saved.at}`)
    expect([...(await storedRows(lab))]).not.toContain(committedRows(lab).at(-1))
    resetCommitted(lab, saved.rows)
    await checkRows(lab)
  })
}

async function installPrevious(): Promise<void> {
  await owner.install(releasedSource())
  await owner.buildBase('1.0.0')
  await owner.run('muster init shop --machines 3 --ssh-key id.pub --erase ask --base 1.0.0/muster.base')
  writeLedger(join(owner.home, 'shop/ledger'), '1.0.0')
  await owner.run(`cd shop; muster app build ledger
    muster iso --app out/ledger-1.0.0.app ${k3sFlag}
    muster lab rehearse --name ${owner.name} --wait none`)
}

async function release(number: string): Promise<void> {
  writeLedger(join(owner.home, 'shop/ledger'), number)
  await owner.run('cd shop; muster app build ledger')
  await muster(`app apply ${owner.home}/shop/out/ledger-${number}.app`)
  await answerTo(owner.lab, '/', new RegExp(`^${number}$`))
}

/** The version of muster in the OS of each host. */
function releases(): Promise<readonly string[]> {
  return Promise.all(
    hosts.map((host) => owner.on(host, "muster --version | grep -oE '[0-9]+(\\.[0-9]+){2}' | head -1")),
  )
}
