import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { parseDocument } from 'yaml'
import type { AppItem } from '../../../src/api/app-resources.ts'
import { callRoute } from '../../../src/api/call.ts'
import { address4Of } from '../../../src/lab/addresses.ts'
import { socketOf } from '../../../src/lab/hosts.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { labSigningKey } from '../../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { isAlive } from '../../../src/lab/processes.ts'
import type { Finished } from '../../../src/lab/run.ts'
import type { LabHost } from '../../../src/lab/state.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { saveImage, webServer } from '../../support/container-image.ts'
import { commandsOfPage } from '../../support/page-commands.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { provideHelm } from '../../support/tools.ts'
import { eventually } from '../support/kubernetes.ts'
import { imageIn } from '../support/rollout.ts'
import { createVolumeSite } from '../support/volumes.ts'

// The application of first-application.md, from the page's own files and commands, with a chart that has a volume. It
// runs beside the shop, on hosts that reach no registry.

const page = 'docs/getting-started/first-application.md'
export const password = 'correct-horse-battery'

export const ctrImages = 'k3s ctr --address /run/k3s/containerd/containerd.sock --namespace k8s.io images'

/** Machines with real pods, and no shop. @param settings more lines below `muster:` */
export async function createHelloSite(
  name: string,
  nodes: number,
  k3s: string | undefined,
  settings = '',
): Promise<Lab> {
  using images = scratchDirectory(join(tmpdir(), 'muster-hello-'))
  return await createVolumeSite(name, nodes, k3s, settings, {
    image: imageIn(images.path, '1'),
    healthSeconds: 120 * timeFactor,
  })
}

export function folderOf({ state }: Lab): string {
  return join(state.directory, 'folder')
}

export function hostsOn(lab: Lab): readonly LabHost[] {
  return lab.hosts.filter(({ init }) => isAlive(init))
}

export function write(lab: Lab, name: string, text: string): void {
  const path = join(folderOf(lab), name)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode: 0o600 })
}

/** Runs a line of shell in the site folder, on a host. */
export async function attempt(
  lab: Lab,
  line: string,
  host: string = hostsOn(lab)[0]!.name,
): Promise<Finished> {
  const folder = folderOf(lab)
  const variables = `PATH=$PATH:${dirname(await provideHelm())} MUSTER_SITE=${folder} XDG_CACHE_HOME=${folder}/cache`
  return lab.exec(host, ['sh', '-ec', `cd ${folder}; export ${variables}; ${line}`], '', {
    timeoutMs: 400_000 * timeFactor,
  })
}

export async function succeed(lab: Lab, line: string, host?: string): Promise<string> {
  const { code, stdout, stderr } = await attempt(lab, line, host)
  assert.equal(code, 0, `${line}: ${stdout}${stderr}`)
  return stdout + stderr
}

/** Runs the commands of a section of the page. */
export function follow(lab: Lab, heading: string): Promise<string> {
  const commands = commandsOfPage(page, heading)
  assert.ok(commands.length > 0, `${page} has no commands under ${heading}`)
  return succeed(lab, commands.map((words) => `muster ${words.join(' ')}`).join('; '))
}

/** A site folder for the lab's token and keys. */
export async function createFolder(lab: Lab, base = 'none'): Promise<void> {
  const [token] = /muster\d-[\w-]+/.exec(readFileSync(join(lab.state.directory, 'config.yaml'), 'utf8'))!
  const user =
    '{ name: admin, groups: [admin], ssh_authorized_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl] }'
  write(lab, 'muster-site.json', JSON.stringify({ name: 'shop', base }))
  write(
    lab,
    'site.yaml',
    `#cloud-config\ninstall: { auto: true }\nusers: [${user}]\nmuster: { token: ${token}, admission: open, bootstrap: { expect: 3 } }\n`,
  )
  write(lab, 'secrets/image.key', labSigningKey.export({ type: 'pkcs8', format: 'pem' }).toString())
  copyFileSync(operatorKeyOf(lab.state), join(folderOf(lab), 'secrets/operator.key'))
  write(lab, 'hello.env', `PASSWORD=${password}\n`)
  await succeed(lab, 'muster site convert')
}

function fileOfPage(name: string): string {
  const text = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8')
  return text.split(`\`\`\`yaml\n# ${name}\n`)[1]!.split('```')[0]!
}

/** Writes the sources of a version. @param start replaces the container's script */
export function writeHello(
  lab: Lab,
  version: string,
  start?: string,
  timeoutSeconds: number = 200 * timeFactor,
): void {
  const app = parseDocument(fileOfPage('hello/app.yaml'))
  for (const [key, value] of Object.entries({ version, settle: '2s', timeout: `${timeoutSeconds}s` }))
    app.set(key, value)
  app.addIn(['parts'], { name: 'notes', chart: './notes' })
  app.addIn(['images'], { name: 'example.com/notes:1', archive: 'notes.tar' })
  write(lab, 'hello/app.yaml', app.toString())
  // As process 1, httpd ignores SIGTERM. The first version serves on while its endpoint is dropped; others delay no drain.
  const grace = `terminationGracePeriodSeconds: ${version === '1.0.0' ? 5 * timeFactor : 1}`
  write(lab, 'hello/web.yaml', fileOfPage('hello/web.yaml').replace(/^( +)containers:/m, `$1${grace}\n$&`))
  write(lab, 'hello/notes/Chart.yaml', '{ apiVersion: v2, name: notes, version: 1.0.0 }')
  write(lab, 'hello/notes/values.yaml', 'town: nowhere')
  write(lab, 'hello/notes/templates/all.yaml', readFileSync(new URL('notes.tpl', import.meta.url), 'utf8'))
  const hasShop = readFileSync(join(lab.state.directory, 'config.yaml'), 'utf8').includes('shop.yaml')
  write(lab, 'apps/hello/notes.yaml', `{ town: Leeds, besideShop: ${hasShop} }`)
  saveImage(join(folderOf(lab), 'hello/hello.tar'), 'example.com/hello:latest', {
    ...webServer(version),
    ...(start && { start }),
  })
  saveImage(join(folderOf(lab), 'hello/notes.tar'), 'example.com/notes:1', webServer('notes'))
}

export function helloUntil(lab: Lab, isReached: (item: AppItem) => boolean): Promise<AppItem> {
  let item: AppItem | undefined
  return eventually(
    lab,
    () => `the application is ${JSON.stringify(item)}`,
    300,
    async () => {
      const list = await callRoute(socketOf(hostsOn(lab)[0]!), 'GET /v1/apps').catch(() => undefined)
      item = list?.items[0] ?? item
      return list?.source === 'cluster' && item !== undefined && isReached(item) ? item : undefined
    },
  )
}

export function curlHello(lab: Lab): string {
  return `curl -sS --noproxy '*' --max-time ${10 * timeFactor} http://${address4Of(hostsOn(lab).at(-1)!.index)}:8090`
}

export async function printsSoon(lab: Lab, line: string, expected: RegExp, host?: string): Promise<void> {
  let last = ''
  await eventually(
    lab,
    () => `${line} prints ${last}, not ${expected}`,
    120,
    async () => {
      const { stdout, stderr } = await attempt(lab, line, host)
      last = stdout + stderr
      return expected.test(stdout) || undefined
    },
  )
}

export const inNotes = 'kubectl -n hello exec deploy/notes -- /busybox sh -c'

/** Waits until this version serves, every node runs a pod of the release, and the volume has its rows. */
export async function checkHello(lab: Lab, version: string): Promise<void> {
  await helloUntil(lab, ({ running, lacking }) => running?.version === version && lacking.length === 0)
  await printsSoon(lab, curlHello(lab), new RegExp(`^${version}$`))
  const everywhere = hostsOn(lab).map(({ name }) => `(?=.*1/1 +Running[^\\n]* ${name} )`)
  await printsSoon(
    lab,
    'kubectl -n hello get pods -l app=everywhere -o wide',
    new RegExp(`^${everywhere.join('')}`, 's'),
  )
  await printsSoon(
    lab,
    `${inNotes} '/busybox wc -l </data/rows; echo $TOWN $PASSWORD'`,
    new RegExp(`^1000\nLeeds ${password}\n$`),
  )
}
