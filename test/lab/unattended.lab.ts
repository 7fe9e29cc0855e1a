// Proves on the real OS that a site of one machine, and then of two, keeps its address, calls for help through a
// company's proxy, and takes a promoted release. Needs root. With MUSTER_TEST_KEEP=NAME the site stays, and `-t` repeats a step.
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { parseDocument } from 'yaml'
import { openPackFiles } from '../../src/apps/pack.ts'
import { releaseIn } from '../../src/apps/request.ts'
import { gateway, siteAddress } from '../../src/lab/addresses.ts'
import { clearLab } from '../../src/lab/down.ts'
import { labHome } from '../../src/lab/state.ts'
import { PaperFleet, releaseWith } from '../support/fleet.ts'
import { startMinio } from '../support/minio.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { startRegistry } from '../support/registry.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideNtfy } from '../support/tools.ts'
import { holdersOf } from './support/api-address.ts'
import { atGateway } from './support/registry.ts'
import { answerTo, checkName, writeLedger } from './whole/ledger.ts'
import { Owner } from './whole/owner.ts'
import { inOrder } from './support/scenarios.ts'

const kept = process.env['MUSTER_TEST_KEEP']
const owner = new Owner(kept ?? 'unattended')
const patience = { timeout: 150_000 * timeFactor, interval: 3_000 }
const running = new AsyncDisposableStack()
const at = (name: string): string => join(owner.home, name)
const muster = (words: string): Promise<string> => owner.on('laptop', `muster ${words} 2>&1`)
const outside = (line: string): Promise<string> => owner.run(`${atGateway(owner.lab).join(' ')} ${line}`)
/** The gateway's loopback, so only its proxy leads there. */
const ntfy = 'https://0.0.0.0:8443'
const define = inOrder()

beforeAll(async () => {
  if (kept === undefined) {
    for (const path of [labHome.directoryOf(owner.name), owner.home])
      running.defer(reapAfterThisProcess(path))
    running.defer(() => clearLab(owner.name).then(() => owner.remove()))
  }
  if (kept === undefined || labHome.load(kept) === undefined) await install()
  writeFileSync(at('proxy.conf'), 'Port 3128\nConnectPort 8443\nBasicAuth ann secret\nLogFile "proxy.log"\n')
  const tls = '--listen-https 127.0.0.1:8443 --key-file company.key --cert-file company.crt'
  for (const line of [
    'tinyproxy -d -c proxy.conf',
    `${await provideNtfy()} serve --listen-http 127.0.0.1:8080 --visitor-request-limit-burst 100000 ${tls}`,
  ]) {
    const words = ['--pdeathsig', 'KILL', ...atGateway(owner.lab), ...line.split(' ')]
    running.adopt(spawn('setpriv', words, { cwd: owner.home, stdio: 'ignore' }), (child) => void child.kill())
  }
})

afterAll(() => running.disposeAsync())

scenario('one machine serves, and reports that its bucket is away', async () => {
  await muster(`kubeconfig --wait --timeout ${400 * timeFactor}s`)
  await servesFrom('h1')
  await hears(/BackupFailed( \(\S+\))? since/)
  running.use(await startMinio(`${gateway.address4}:9000`, atGateway(owner.lab)))
  await muster('backup create backup.age')
  await hears(/BackupFailed( \(\S+\))? is resolved/)
  expect(await messagesOf('beats')).not.toBe('')
})

scenario('it takes an application that another site has proved', async () => {
  await using registry = await startRegistry({ address: gateway.address4, enter: atGateway(owner.lab) })
  using fleet = new PaperFleet()
  const login = `env DOCKER_CONFIG=${registry.dockerConfig} muster`
  const channel = `oci:${registry.host}/ledger`
  const push = (version: string, tag: string): Promise<string> => {
    writeLedger(at('shop/ledger'), version)
    return outside(`env --chdir shop ${login} app build ledger --out ${channel}:${tag}`)
  }
  await owner.lab.exec('h1', ['tee', '/etc/registry.crt'], registry.certificate)
  await owner.lab.exec(
    'h1',
    ['tee', '/etc/rancher/k3s/registries.yaml'],
    registry.registriesYaml('/etc/registry.crt'),
  )
  await push('1.1.0', 'stable')
  await owner.on('laptop', `${login} app apply ${channel}:stable --follow --poll-interval 10s`)
  await push('2.0.0', 'canary')
  // A build is reproducible, and the registry is out of this process's reach.
  await owner.run('cd shop; muster app build ledger')
  const pack = await openPackFiles('ledger', [at('shop/out/ledger-2.0.0.app')])
  const ids = [releaseIn(pack.head.apps[0]!)!]
  const first = fleet.site('berlin')
  first.report({
    releases: [
      releaseWith({ application: 'ledger', versions: ['2.0.0'], ids, channel: `${channel}:canary` }),
    ],
  })
  await owner.run(`muster fleet add ${first.config} --channel canary --file ${fleet.file}`)
  await answerTo(owner.lab, '/', /^1\.1\.0$/)
  await outside(`${login} fleet promote ${channel}:canary stable --healthy-for 1h --file ${fleet.file}`)
  await expect.poll(() => muster('app status'), patience).toMatch(/ledger +2\.0\.0 .*running/)
  await answerTo(owner.lab, '/', /^2\.0\.0$/)
  await owner.on('laptop', `${login} app apply ${channel}:stable`)
})

scenario('a second machine joins', async () => {
  await owner.run(`muster lab add --name ${owner.name}`)
  await moveToWorker()
})

for (const [dead, other] of [
  ['h2', 'h1'],
  ['h1', 'h2'],
] as const)
  scenario(`${other} reports a power cut of ${dead}, and takes the address`, async () => {
    const name = await owner.on(dead, 'uname -n')
    await owner.lab.cutPower(dead)
    await expect.poll(() => holdersOf(owner.lab, siteAddress), patience).toEqual([other])
    await hears(new RegExp(`NodeUnreachable \\(${name}\\) since`))
    await owner.lab.start(dead)
    await hears(new RegExp(`NodeUnreachable \\(${name}\\) is resolved`))
    await checkName(owner.lab)
  })

scenario('the holder leaves, and is reset', async () => {
  await moveToWorker()
  await owner.on('h2', 'muster node leave')
  await servesFrom('h1')
  await expect.poll(keepalivedOfWorker, patience).toBe('inactive')
  await owner.on('h2', 'muster machine reset --level factory --reboot')
  await expect.poll(() => muster('get nodes'), patience).toMatch(/ worker /)
})

scenario('the holder is banned', async () => {
  await moveToWorker()
  await muster(`node ban --keep-keys ${await owner.on('h2', 'uname -n')}`)
  await servesFrom('h1')
  await expect.poll(keepalivedOfWorker, patience).toBe('inactive')
})

scenario("a removed operator's copies of the folder's keys sign nothing for the site", async () => {
  await muster('app apply out/ledger-1.0.0.app --delegate')
  await muster(
    'rollout delegate --repository oci:registry.example.com/shop/os --verify-key secrets/image.key',
  )
  await muster('key new ~/colleague.key; muster operator add ~/colleague.key')
  const trusting = async (): Promise<readonly string[]> =>
    (await muster('app status -o json; muster rollout status -o json')).match(
      /"(releaseKey|isDelegated)"/g,
    ) ?? []
  expect(await trusting()).toHaveLength(2)
  process.stdout.write(`${await muster('operator remove ~/colleague.key')}\n`)
  await muster(`wait applications --timeout ${300 * timeFactor}`)
  expect(await trusting()).toEqual([])
  await checkName(owner.lab)
})

scenario('an application whose Deployment was deleted is not called ready', async () => {
  await owner.on('h1', 'kubectl -n ledger delete deploy/ledger')
  await expect
    .poll(() => muster('app status 2>&1 || echo exit $?'), patience)
    .toMatch(/ledger \(deleted\)[^]*exit 1$/)
})

async function install(): Promise<void> {
  await owner.install()
  await owner.buildBase('1.0.0')
  await owner.run(`muster init shop --machines 1 --ssh-key id.pub --erase ask --address 192.0.2.20 --base 1.0.0/muster.base
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=company -addext subjectAltName=IP:0.0.0.0 -keyout company.key -out company.crt`)
  const site = parseDocument(readFileSync(at('shop/site.yaml'), 'utf8'))
  const env = { HTTPS_PROXY: `http://ann:secret@${gateway.address4}:3128`, NO_PROXY: gateway.address4 }
  for (const role of ['k3s', 'k3s-agent']) site.setIn([role, 'env'], env)
  site.set('write_files', [
    {
      path: '/usr/local/share/ca-certificates/company.crt',
      content: readFileSync(at('company.crt'), 'utf8'),
    },
  ])
  site.set('runcmd', [`rm -f /etc/resolv.conf; echo nameserver ${gateway.address4} >/etc/resolv.conf`])
  site.setIn(['muster', 'alerts'], {
    format: 'ntfy',
    webhook_url: `${ntfy}/shop`,
    heartbeat_url: `${ntfy}/beats/publish`,
    after: `${15 * timeFactor}s`,
  })
  site.setIn(['muster', 'backup', 's3'], {
    endpoint: `http://${gateway.address4}:9000`,
    bucket: 'fleet',
    access_key_id: 'bucket-user',
    secret_access_key: 'bucket-secret',
  })
  writeFileSync(at('shop/site.yaml'), String(site))
  writeLedger(at('shop/ledger'), '1.0.0')
  await owner.run(`cd shop; muster app build ledger
    muster iso --app out/ledger-1.0.0.app --k3s none
    muster lab rehearse --name ${owner.name} --wait none`)
}

function scenario(title: string, play: () => Promise<void>): void {
  define(`no unit fails: ${title}`, async () => {
    await play()
    expect(await owner.on('h1', 'systemctl --failed --no-legend')).toBe('')
    process.stdout.write(`${await muster('alerts list')}\n`)
  })
}

async function servesFrom(host: string): Promise<void> {
  await expect.poll(() => holdersOf(owner.lab, siteAddress), patience).toEqual([host])
  await checkName(owner.lab)
}

async function moveToWorker(): Promise<void> {
  await owner.on('h1', 'kubectl cordon "$(uname -n)"')
  await servesFrom('h2')
  await owner.on('h1', 'kubectl uncordon "$(uname -n)"')
}

function keepalivedOfWorker(): Promise<string> {
  return owner.on('h2', 'systemctl is-active muster-site-address || :')
}

function messagesOf(topic: string): Promise<string> {
  return outside(`curl -fsS --noproxy '*' '127.0.0.1:8080/${topic}/raw?poll=1'`)
}

async function hears(pattern: RegExp): Promise<void> {
  await expect.poll(() => messagesOf('shop'), patience).toMatch(pattern)
}
