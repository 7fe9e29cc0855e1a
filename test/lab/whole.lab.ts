// Proves that what a user boots runs an application: the installed tarball makes an ISO, and three hosts boot its real
// root. After each step, the application has every row that it acknowledged, and no unit has failed. Needs root. Some
// steps, on a site that stays for the next run:
//
//   MUSTER_TEST_KEEP=whole npm run test:whole -- -t 'ISO|power cut'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { siteAddress } from '../../src/lab/addresses.ts'
import { clearLab } from '../../src/lab/down.ts'
import { systemdOf } from '../../src/lab/os/host.ts'
import { hostOf, labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { quoted } from '../../src/config/index.ts'
import { podScript } from '../../src/lab/vm/image-test/image-test.ts'
import { isExhaustive } from '../support/sample.ts'
import { realK3s } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import {
  answerTo,
  checkName,
  checkRows,
  committedRows,
  moreRows,
  resetCommitted,
  storedRows,
  whileWriting,
  writeLedger,
} from './whole/ledger.ts'
import { Owner } from './whole/owner.ts'
import { writeEverywhere } from './whole/paths.ts'
import { inOrder } from './support/scenarios.ts'

const kept = process.env['MUSTER_TEST_KEEP']
const owner = new Owner(kept ?? 'whole')
const hosts = ['h1', 'h2', 'h3']
const patience = { timeout: 300_000 * timeFactor, interval: 1_000 }
const k3sFlag = realK3s === undefined ? '--k3s none' : ''
const dismissals: (() => void)[] = []
const define = inOrder()

beforeAll(async () => {
  if (kept === undefined)
    dismissals.push(...[labHome.directoryOf(owner.name), owner.home].map(reapAfterThisProcess))
  else if (labHome.load(kept) !== undefined) return
  await owner.install()
  for (const version of ['1.0.0', '1.1.0']) await owner.buildBase(version)
  await owner.run(
    'muster init shop --machines 3 --ssh-key id.pub --erase ask --address 192.0.2.20 --base 1.0.0/muster.base',
  )
  for (const version of ['1.0.0', '2.0.0']) {
    writeLedger(join(owner.home, 'shop/ledger'), version)
    await owner.run('cd shop; muster app build ledger')
  }
  await owner.run(`cd shop
    muster iso --app out/ledger-1.0.0.app ${k3sFlag}
    find . -type f -exec sha256sum {} + >../before
    muster lab rehearse --name ${owner.name} --wait none`)
})

afterAll(async () => {
  if (kept !== undefined) return
  await clearLab(owner.name)
  owner.remove()
  for (const dismiss of dismissals) dismiss()
})

scenario('the ISO comes up serving its application', async () => {
  await muster(`kubeconfig --wait --timeout ${400 * timeFactor}s`)
  await whileWriting(owner.lab, () => answerTo(owner.lab, '/', /^1\.0\.0$/))
  await expect.poll(() => muster('app status'), patience).toMatch(/ledger .* running/)
  expect(await versions()).toEqual(['1.0.0', '1.0.0', '1.0.0'])
  await expect
    .poll(() => muster('app status 2>&1'), patience)
    .toContain(`answer at http://shop.local, shop.local:8090 (${siteAddress})`)
})

scenario('a new release', async () => {
  await whileWriting(owner.lab, () => muster('app apply out/ledger-2.0.0.app'))
  await answerTo(owner.lab, '/', /^2\.0\.0$/)
})

scenario('a backup and its restore', async () => {
  const { lab } = owner
  const before = committedRows(lab)
  await whileWriting(lab, () => muster('volume backup ledger/rows'))
  await checkRows(lab)
  // The backup's unit has changed the cgroups of its host.
  expect(await owner.on('h1', 'kubectl -n ledger exec deploy/ledger -- /busybox echo inside')).toBe('inside')
  await muster('volume restore ledger/rows --yes')
  expect([...(await storedRows(lab))]).not.toContain(committedRows(lab).at(-1))
  resetCommitted(lab, before)
})

scenario('a move of the volume', async () => {
  const from = await ledgerHost()
  const to = hosts.find((host) => host !== from)!
  await whileWriting(owner.lab, async () =>
    muster(`volume move ledger/rows --yes --to ${await nodeNameOf(to)}`),
  )
  expect(await ledgerHost()).toBe(to)
})

scenario("an SSH key, a node's own file and a mirror, without a reboot", async () => {
  const boots = hosts.map(systemOf)
  const logsIn = (host: number): Promise<string> =>
    owner.on(
      'laptop',
      `ssh -i out/new -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null new@10.77.0.${host} sudo id -u || true`,
    )
  await owner.on('h2', "echo 'location: hall' >/config/cloud-config/50_own.yaml")
  await whileWriting(owner.lab, async () => {
    await owner.on(
      'laptop',
      `ssh-keygen -q -t ed25519 -N '' -f out/new; muster config import
      sed -i "s|^users:|&\\n  - {name: new, uid: 1500, groups: [admin], ssh_authorized_keys: ['$(cat out/new.pub)']}|" site.yaml
      muster config apply`,
    )
    expect(await Promise.all([1, 2, 3].map(logsIn))).toEqual(['0', '0', '0'])
    expect(await owner.on('h2', 'cat /config/cloud-config/50_own.yaml')).not.toContain('hall')
    await owner.on('laptop', "sed -i '/name: new/d' site.yaml; muster config apply")
    expect(await logsIn(1)).toBe('')
    if (!isExhaustive) return
    const file = "write_files: [{path: /etc/rancher/k3s/registries.yaml, content: 'mirrors: {}'}]"
    await owner.on(
      'laptop',
      `echo "${file}" >>site.yaml; muster config apply; sed -i '$d' site.yaml; muster config apply`,
    )
  })
  expect(await muster('get machines -o yaml')).toContain('description: hall')
  expect(hosts.map(systemOf)).toEqual(boots)
})

scenario('an OS rollout', async () => {
  await muster(`iso --base ${owner.home}/1.1.0/muster.base ${k3sFlag}`)
  await whileWriting(owner.lab, () => muster('rollout start'))
  expect(await versions()).toEqual(['1.1.0', '1.1.0', '1.1.0'])
  const logs = hosts.map((host) => owner.lab.log(host)).join('')
  expect(/Started .*muster: image writer/.test(logs), 'the writer has a cgroup of its own').toBe(true)
})

scenario(
  'an orderly reboot, which lets the pod end and keeps all that the API lets a pod write',
  async () => {
    const { lab } = owner
    const host = await ledgerHost()
    const stops = async (): Promise<number> => Number(await answerTo(lab, '/cgi-bin/stops', /^\d+\n$/))
    const checkPaths = await writeEverywhere(owner, host)
    const [stopsBefore, systemBefore] = [await stops(), systemOf(host)]
    await whileWriting(lab, async () => {
      await owner.on(host, 'touch /var/lib/mark /var/lib/rancher/mark; systemctl reboot')
      await expect.poll(() => systemOf(host) ?? systemBefore, patience).not.toBe(systemBefore)
    })
    expect(await stops()).toBeGreaterThan(stopsBefore)
    expect(await owner.on(host, 'find /var/lib -maxdepth 2 -name mark')).toBe('/var/lib/rancher/mark')
    await checkPaths()
  },
)

scenario('a power cut of the whole site, just after the pod has started', async () => {
  const { lab } = owner
  await whileWriting(lab, async () => {
    // What the node has recorded about a new pod is not on its disk yet.
    await owner.on('h1', 'kubectl -n ledger delete pods --all')
    await moreRows(lab)
    await owner.run(`muster lab kill --power --name ${owner.name} ${hosts.join(' ')}`)
    await owner.run(`muster lab start --name ${owner.name} ${hosts.join(' ')}`)
  })
})

if (isExhaustive) {
  scenario(
    'the machine of the volume dies, and the first command that muster names brings it back',
    async () => {
      await muster('volume backup ledger/rows')
      const host = await ledgerHost()
      await owner.run(`muster lab kill --power --name ${owner.name} ${host}`)
      const printed = (words: string): Promise<string> => muster(`${words} 2>&1 || echo "exit $?"`)
      await expect
        .poll(() => printed('why'), { timeout: 60_000 * timeFactor, interval: 2_000 })
        .toContain('ledger/rows on')
      await expect
        .poll(() => printed('app status'), { timeout: 30_000 * timeFactor, interval: 2_000 })
        .toMatch(/ not ready [^]*exit 1$/)
      const texts = [await printed('status'), await printed('why'), await printed('app status')]
      process.stdout.write(`${texts.join('\n')}\n`)
      const firsts = new Set(texts.map((text) => /`muster ([^`]+)`/.exec(text)?.[1]))
      expect([...firsts]).toEqual(['volume move ledger/rows'])
      process.stdout.write(`${await printed(`${[...firsts][0]} --yes`)}\n`)
      await muster(`wait applications --timeout ${300 * timeFactor}`)
      process.stdout.write(`${await printed('status')}\n`)
      await owner.run(`muster lab start --name ${owner.name} ${host}`)
      await whileWriting(owner.lab, async () => undefined)
    },
  )

  scenario('a configuration through Git', async () => {
    const request = await owner.on(
      'laptop',
      `echo 'write_files: [{ path: /etc/edition, content: second }]' >>site.yaml
      muster config apply --export config/request.yaml >&2; cat config/request.yaml`,
    )
    const applied = await owner.lab.exec('h1', ['kubectl', 'apply', '--server-side', '-f', '-'], request)
    expect(applied).toMatchObject({ code: 0 })
    await whileWriting(owner.lab, () => objectShows(/Succeeded .* configuration/))
    for (const host of hosts) expect(await owner.on(host, 'cat /etc/edition')).toBe('second')
  })
}

// Without KVM, `muster image test` never gets to these steps.
if (isExhaustive)
  define('passes the steps of `muster image test` that need k3s', async () => {
    for (const step of ['pod', 'backup', 'data'])
      await owner.on(
        'h1',
        `timeout ${80 * timeFactor} sh -c ${quoted(podScript)} sh ${step} || { cat /tmp/retry.log; false; }`,
      )
    expect(await muster('volume list')).toMatch(/image-test.*rows/)
  })

it('has the libraries of all its programs', async () => {
  const listed = await owner.on('h1', 'ldd $(find /usr/bin /usr/sbin -type f) 2>/dev/null || true')
  expect(listed).toContain('/usr/sbin/keepalived:')
  expect(listed.match(/\S+ => not found/g)).toBeNull()
})

it('sees no socket of this computer, and leaves the real site folder as it was', async () => {
  expect(await owner.on('laptop', 'stat --format=%d /run')).not.toBe(String(statSync('/run').dev))
  const after = await owner.run('cd shop; find . -type f -exec sha256sum {} +')
  expect(after).toBe(readFileSync(join(owner.home, 'before'), 'utf8'))
})

function scenario(title: string, play: () => Promise<void>): void {
  define(`keeps every row: ${title}`, async () => {
    const { lab } = owner
    await play()
    expect((await lab.await('ready', { timeoutMs: patience.timeout })).lacking).toEqual([])
    await checkRows(lab)
    await checkName(lab)
    for (const host of hosts) expect(await failuresOn(host), host).toEqual([])
  })
}

/** The units that are failed now, and those of muster that have ever failed, also in a shutdown. */
async function failuresOn(host: string): Promise<readonly string[]> {
  const failed = await owner.on(host, 'systemctl --failed --no-legend')
  const logged = owner.lab.log(host).match(/muster[a-z-]*\.service: Failed with result .*/g) ?? []
  return [failed, ...logged].filter(Boolean)
}

function muster(words: string): Promise<string> {
  return owner.on('laptop', `muster ${words}`)
}

/** Changes at every boot. */
function systemOf(host: string): number | undefined {
  return systemdOf(hostOf(owner.lab.state, host))?.pid
}

async function objectShows(pattern: RegExp): Promise<void> {
  const row = (): Promise<string> => owner.on('h1', 'kubectl get osrollout --request-timeout 10s')
  await expect.poll(row, { ...patience, interval: 5_000 }).toMatch(pattern)
}

function versions(): Promise<readonly string[]> {
  return Promise.all(hosts.map((host) => owner.on(host, '. /etc/os-release; echo "$IMAGE_VERSION"')))
}

function nodeNameOf(host: string): Promise<string> {
  return owner.on(host, 'uname -n')
}

async function ledgerHost(): Promise<string> {
  const pods = await owner.on(
    'h1',
    'kubectl -n ledger get pods --field-selector status.phase=Running -o wide',
  )
  const names = await Promise.all(hosts.map(nodeNameOf))
  return hosts[names.findIndex((name) => pods.includes(` ${name} `))]!
}
