// Follows the manual through a site's second year, with real pods: one machine loses its disk and grows to three, a colleague joins by
// `git clone`, the first laptop is stolen and all its keys are replaced, and the OS and the application are upgraded. Needs root.
import { appendFileSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect } from 'vitest'
import { openSecrets } from '../../src/apps/secrets.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { usableConfig } from '../../src/client/folder/tokens.ts'
import { switchOn, wipeHost } from '../../src/lab/hosts.ts'
import { hostOf } from '../../src/lab/state.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { commandsOfPage } from '../support/page-commands.ts'
import { bundle, clustersOf } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideHelm } from '../support/tools.ts'
import { useRestic } from './application/database.ts'
import { folderOf, inNotes, printsSoon, write, writeHello } from './application/hello.ts'
import { settled } from './support/disasters.ts'
import { Laptop } from './support/laptop.ts'
import { LiveHost } from './support/live-host.ts'
import { imageIn, versionOn } from './support/rollout.ts'
import { oneLab } from './support/scenarios.ts'
import { folderKeys } from './second-year/folder-keys.ts'
import { secondCluster } from './second-year/second-cluster.ts'

const files = new Laptop()
afterAll(() => files.remove())
await useRestic()

const hosts = ['h1', 'h2', 'h3']
const at = (name: string): string => join(files.home, name)
const commit = 'git add -A; git commit -qm change; git push -qu origin HEAD'

/** Runs a script on a laptop. */
async function on(lab: Lab, laptop: string, script: string, expectedCode = 0): Promise<string> {
  mkdirSync(at(laptop), { recursive: true })
  writeFileSync(at(`${laptop}/.gitconfig`), `[user]\nname = ${laptop}\nemail = ${laptop}@example.com\n`)
  const variables = [`HOME=${at(laptop)}`, `PATH=${dirname(await provideHelm())}:/usr/bin:/bin`]
  const start = `muster() { '${process.execPath}' '${bundle}' "$@"; }; cd; [ ! -d shop ] || cd shop`
  const command = ['env', '-i', ...variables, 'sh', '-ec', `exec 2>&1; ${start}\n${script}`]
  const { code, stdout } = await lab.exec('laptop', command, '', { timeoutMs: 900_000 * timeFactor })
  expect(code, `${script}\n${stdout}`).toBe(expectedCode)
  return stdout
}

function linesOf(page: string, heading: string): readonly string[] {
  const lines = commandsOfPage(page, heading).map((words) => `muster ${words.join(' ')}`)
  expect(lines).not.toEqual([])
  return lines
}

async function install(lab: Lab, host: string, laptop: string): Promise<void> {
  const live = new LiveHost(lab, host, 'empty')
  await live.boot(at(`${laptop}/shop/out/muster.iso`))
  await live.printed('next: reboot')
  await live.powerOff()
  await live.bootFromDisk()
}

/** The sources of the application, and its password, on a laptop. */
async function writeSources(lab: Lab, laptop: string, version: string, password: string): Promise<void> {
  writeHello(lab, version)
  write(lab, 'hello.env', `PASSWORD=${password}\n`)
  await on(lab, laptop, `cp -r ${folderOf(lab)}/* .`)
}

async function expectApplication(lab: Lab, version: string, password: string): Promise<void> {
  await printsSoon(
    lab,
    `curl -sS --noproxy '*' http://${lab.locate('h1').address}:8090`,
    new RegExp(`^${version}$`),
  )
  await printsSoon(
    lab,
    `${inNotes} '/busybox wc -l </data/rows; echo $PASSWORD'`,
    new RegExp(`^1000\n${password}\n$`),
  )
}

describe('a site that grows', () => {
  const scenario = oneLab({
    name: 'second-year',
    places: [{ kind: 'nat', hosts: 3, extras: ['laptop'] }],
    pods: true,
    image: imageIn(files.home, '0.0.0'),
    healthSeconds: 120 * timeFactor,
    startAgents: false,
  })

  scenario('one machine runs an application', async (lab) => {
    for (const version of ['1.0.0', '1.1.0']) await files.downloadBase(version)
    const init = `muster init shop --machines 1 --ssh-key ${at('id.pub')} --base ${at('1.0.0.base')}`
    await on(lab, 'owner', `${init}; sed -i /^hostname/d shop/site.yaml`)
    const own =
      '  bootstrap: {delay: 1s}\n  k3s: {disable: [metrics-server, traefik]}\n  volumes: {keep_free: 6}\n'
    appendFileSync(at('owner/shop/site.yaml'), own)
    await on(lab, 'owner', 'muster iso')
    await install(lab, 'h1', 'owner')
    await writeSources(lab, 'owner', '1.0.0', 'the-first-password')
    await on(
      lab,
      'owner',
      `muster kubeconfig --wait
    muster app build hello
    muster app secret hello hello --from-env-file hello.env
    muster app apply out/hello-1.0.0.app
    git init -q --bare ${at('origin')}; git init -q; git remote add origin ${at('origin')}; ${commit}`,
    )
    await printsSoon(lab, `${inNotes} '/busybox seq 1000 >/data/rows; echo written'`, /written/)
    await expectApplication(lab, '1.0.0', 'the-first-password')
  })

  scenario("it loses its disk, and comes back with its data from the tutorial's backup", async (lab) => {
    await on(lab, 'owner', linesOf('docs/getting-started/install.md', '5. Check the cluster').join('\n'))
    await wipeHost(lab.state, hostOf(lab.state, 'h1'))
    await switchOn(lab.name, 'h1')
    // The first ISO has done its work.
    const late = new LiveHost(lab, 'h2', 'empty')
    await late.boot(at('owner/shop/out/muster.iso'))
    await late.printed('next: reboot')
    await late.powerOff()
    expect(late.mayBootstrap).toBe('false')

    await on(lab, 'owner', 'muster site forget-cluster; muster iso')
    await install(lab, 'h1', 'owner')
    const restore = linesOf('docs/guides/recovery.md', 'All machines are lost').at(-1)
    await on(
      lab,
      'owner',
      `muster kubeconfig --wait; ${restore} --yes; muster kubeconfig --merge; muster wait applications`,
    )
    await expectApplication(lab, '1.0.0', 'the-first-password')
  })

  scenario('a colleague joins by git clone, and grows the site to three', async (lab) => {
    const [create = '', add = '', accept] = linesOf('docs/guides/site-folder.md', 'Share it with a colleague')
    const key = (await on(lab, 'colleague', create)).trim()
    await on(lab, 'owner', `${add.replace('PUBLIC_KEY', key)}; ${commit}`)
    await on(lab, 'colleague', `git clone -q ${at('origin')} shop; cd shop; ${accept}`)
    await on(
      lab,
      'colleague',
      [...linesOf('docs/guides/site-folder.md', 'Grow from one machine to three'), commit].join('\n'),
    )
    await Promise.all(['h2', 'h3'].map((host) => install(lab, host, 'colleague')))
    expect(clustersOf(await settled(lab, hosts, 3)).size).toBe(1)
    await expectApplication(lab, '1.0.0', 'the-first-password')
    await on(lab, 'owner', 'git pull -q; muster site accept; muster get nodes')
  })

  scenario(
    'the first laptop is stolen, and the guide replaces its keys and upgrades the OS and the application',
    async (lab) => {
      const stolen = (await on(lab, 'owner', 'muster key show')).trim()
      const lines = linesOf('docs/guides/keys.md', 'A laptop is stolen').map((line) =>
        line.replace('3f9c0a7be512', stolen).replace('upgrade', `$& --base ${at('1.1.0.base')}`),
      )
      await on(lab, 'colleague', lines.slice(0, 1).join('\n'))
      await settled(lab, hosts, 3)
      await writeSources(lab, 'colleague', '1.1.0', 'the-second-password')
      await on(lab, 'colleague', [...lines.slice(1), commit].join('\n'))
      expect(hosts.map((host) => versionOn(lab, host))).toEqual(['1.1.0', '1.1.0', '1.1.0'])
      // A changed Secret restarts no pod.
      await printsSoon(lab, 'kubectl -n hello rollout restart deployment/notes', /restarted/)
      await expectApplication(lab, '1.1.0', 'the-second-password')
    },
  )

  scenario('the stolen folder opens nothing new', async (lab) => {
    const [own, stolen] = ['colleague', 'owner'].map((laptop) => new SiteFolder(at(`${laptop}/shop`)))
    // Once the folder has heard that its token is rotated, it makes no ISO.
    await on(lab, 'owner', 'muster iso --image-version 9')
    expect(await on(lab, 'owner', 'muster get nodes', 1)).toMatch(/ERR_SITE_TOKEN|ERR_OPERATOR_KEY/)
    expect(await on(lab, 'owner', `muster backup verify ${own!.directory}/site.age`, 1)).toContain(
      'ERR_BACKUP_KEY',
    )
    const kubectl = await lab.exec('h1', [
      'kubectl',
      '--kubeconfig',
      at('owner/.kube/config'),
      'get',
      'nodes',
    ])
    expect(kubectl.stderr).toMatch(/certificate|logged in/)
    expect(await on(lab, 'colleague', `muster rollout start --image ${stolen!.isos()[0]}`, 1)).toContain(
      'ERR_SITE_SIGNATURE',
    )
    await on(lab, 'owner', 'muster app build hello --app-version 9.0.0')
    const release = `muster app apply ${stolen!.path('output')}/hello-9.0.0.app`
    expect(await on(lab, 'colleague', release, 1)).toContain('unknown key')

    const pull = 'git fetch -q; git reset -q --hard FETCH_HEAD; muster site accept'
    expect(await on(lab, 'owner', pull, 1)).toContain('not encrypted for your operator key')
    const sealed = stolen!.text('apps/hello/secrets.age')!
    await expect(openSecrets(sealed, [stolen!.text('secrets/apps.key')!.trim()])).rejects.toThrow()
    const keys = ['image', 'release', 'apps'].map((name) => own!.text(`secrets/${name}.key`)!)
    const { token, voucher } = usableConfig(own!)
    const paths = globSync(`${stolen!.directory}/**`).filter((path) => statSync(path).isFile())
    const all = paths.map((path) => readFileSync(path, 'latin1')).join('')
    expect([token, voucher, 'the-second-password', ...keys].filter((secret) => all.includes(secret))).toEqual(
      [],
    )
  })

  scenario('the site goes back from a bad base', async (lab) => {
    await on(lab, 'colleague', `muster site upgrade --base ${at('1.0.0.base')}`)
    expect(hosts.map((host) => versionOn(lab, host))).toEqual(['1.1.0-1', '1.1.0-1', '1.1.0-1'])
    await expectApplication(lab, '1.1.0', 'the-second-password')
  })
})

describe('a second cluster from the first ISO', () => {
  secondCluster()
})
describe('a folder with a locked key', () => {
  folderKeys()
})
