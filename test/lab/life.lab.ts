// Proves that the documented commands work one after another, in an order drawn from a seed. After each of them, and again
// after a power cut, every member is in the cluster, no machine outside reaches anything, and no screen misleads.
//
//   MUSTER_TEST_NODES=5 MUSTER_TEST_SEED=7 npm run test:lab -- test/lab/life.lab.ts
//
// Any three seeds in a row cover every command. MUSTER_TEST_EXTRA_STEPS makes a life longer. With MUSTER_TEST_PODS=1 or
// `--k3s PATH`, the site runs the shop of application.lab.ts, which is checked each time too.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, it } from 'vitest'
import { voucherFor } from '../../src/client/admission.ts'
import { KeyFile, newNetwork } from '../../src/client/operator.ts'
import { labCloudConfig } from '../../src/lab/cloud-config.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { realK3s, type Said, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { withShop } from './application/manifest.ts'
import { checkShop, startClient, volumeHost } from './application/shop.ts'
import { settled } from './life/checks.ts'
import { play, restartAll } from './life/commands.ts'
import { lifeScript, randomOf } from './life/script.ts'
import type { Site } from './life/site.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { imageIn } from './support/rollout.ts'

const nodes = numberOf('MUSTER_TEST_NODES', 3)
/** By default: config apply, token rotate, a ban without a spare, a power cut of all, a recovery, and two new machines. */
const seed = numberOf('MUSTER_TEST_SEED', 2_952)
const script = lifeScript(nodes, seed, numberOf('MUSTER_TEST_EXTRA_STEPS', 2))
const promoteAfterMs = 10_000
const hasShop = realK3s !== undefined || numberOf('MUSTER_TEST_PODS', 0) === 1
if (hasShop && nodes < 3)
  throw new Error('a life with pods needs three nodes, to have one without volumes to lose')

const directory = mkdtempSync(join(tmpdir(), 'muster-life-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

function numberOf(variable: string, otherwise: number): number {
  const text = process.env[variable] ?? `${otherwise}`
  if (!/^\d+$/.test(text)) throw new Error(`${variable} must be a whole number, not '${text}'`)
  return Number(text)
}

/** A new site's file, with its token and the text of its operator key. */
async function newSite(): Promise<{ readonly file: string; readonly token: string; readonly key: string }> {
  const { token, operatorKey } = newNetwork({ name: 'life' })
  const [key, path] = [`${operatorKey.privateKeyText}\n`, join(directory, 'operator.key')]
  writeFileSync(path, key, { mode: 0o600 })
  const voucher = await voucherFor(
    new KeyFile(path, () => Promise.resolve('')),
    { token },
    100,
    new Date(Date.now() + 86_400_000),
  )
  const wishes = { token, expect: nodes, controlPlane: script.servers, mdns: true, peers: [] }
  const lines = [
    'log_level: info',
    `timers: {promote_after: ${promoteAfterMs / 1_000}s, dead_after: 60s, boot_grace: 20s}`,
    `k3s: {disable: [metrics-server]${script.isApiClosed ? ', api_from: [members]' : ''}}`,
  ]
  const start = labCloudConfig(script.admission === 'open' ? wishes : { ...wishes, voucher })
  const file = `${start}${lines.map((line) => `  ${line}\n`).join('')}`
  return { file: hasShop ? withShop(file) : file, token, key }
}

/** Waits until the site has settled, and checks the shop. */
async function checked(site: Site, seconds?: number): Promise<Said> {
  const said = await settled(site, seconds)
  if (hasShop) {
    await checkShop(site.lab, [...said.keys()])
    site.volumeHost ??= await volumeHost(site.lab, [...said.keys()])
  }
  return said
}

it.skipIf(isSkipped)(
  `an operator's life, MUSTER_TEST_NODES=${nodes} MUSTER_TEST_SEED=${seed}${skipNote}`,
  { timeout: 600_000 * timeFactor * (script.steps.length + 1) },
  async () => {
    const startedAt = performance.now()
    const log = (line: string): void =>
      void process.stdout.write(
        `${((performance.now() - startedAt) / 1_000).toFixed(0).padStart(5)} s  life ${nodes}/${seed}: ${line}\n`,
      )
    log(JSON.stringify(script))
    const { file, token, key } = await newSite()
    const image = script.hasImages ? { image: imageIn(directory, '1'), healthSeconds: 120 * timeFactor } : {}
    const pods = hasShop && realK3s === undefined
    await withLab({ name: `life-${nodes}-${seed}`, nodes, config: file, pods, ...image }, async (lab) => {
      writeFileSync(operatorKeyOf(lab.state), key, { mode: 0o600 })
      const site: Site = {
        lab,
        script,
        log,
        random: randomOf('choices', nodes, seed),
        members: new Map(lab.hosts.map(({ name }) => [name, undefined])),
        outside: new Map(),
        former: new Map(),
        file,
        token,
        hasKnocked: false,
        applied: undefined,
        promoteAfterMs,
        version: 1,
        clusterId: undefined,
        etcdId: undefined,
        volumeHost: undefined,
      }
      if (hasShop) await startClient(lab)
      let said = await checked(site)
      log('bootstrapped')
      for (const command of script.steps) {
        log(`${command}: ${await play[command](site, said)}`)
        // A rollout, also to a new member, restarts one node after another.
        said = await checked(site, 120 + 60 * site.members.size)
        if (command === 'power cut of all') continue
        log('  all holds; every machine restarts')
        await restartAll(site)
        said = await checked(site)
      }
      log('all holds')
    })
  },
)
