import assert from 'node:assert/strict'
import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { appsOnMedia, copyApps } from '../../../src/apps/iso-pack.ts'
import { isFinal } from '../../../src/apps/record.ts'
import { address4Of } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import type { LabHost } from '../../../src/lab/state.ts'
import { smallBase } from '../../support/small-base.ts'
import { statuses } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { hostsOf } from '../support/kubernetes.ts'
import {
  attempt,
  checkHello,
  createFolder,
  ctrImages,
  curlHello,
  folderOf,
  follow,
  helloUntil,
  hostsOn,
  inNotes,
  password,
  printsSoon,
  succeed,
  writeHello,
} from './hello.ts'

// What happens to the application of hello.ts.

/** Does to these hosts' disks what the installer does with the ISO's applications. */
async function copyFromIso(lab: Lab, hosts: readonly LabHost[]): Promise<void> {
  const apps = await appsOnMedia(join(folderOf(lab), 'out/muster.iso'))
  for (const { root } of hosts) await copyApps(apps!, root)
}

/** Does what the initrd and the installer do in a network boot. Each host is served by the next one. */
async function copyFromBootServer(lab: Lab, hosts: readonly LabHost[]): Promise<void> {
  for (const [at, { name, root }] of hosts.entries()) {
    const server = hosts[(at + 1) % hosts.length]!
    const [url, path] = [`http://${address4Of(server.index)}:4712`, join(root, 'apps.pack')]
    const mac = String.raw`$(ip link show eth0 | awk '/ether/ { print $2 }')`
    await Promise.all([
      succeed(lab, 'muster netboot out/muster.iso --machines 1 --interface eth0', server.name),
      succeed(
        lab,
        `until curl -so /dev/null --noproxy '*' ${url}; do sleep 1; done
        muster machine fetch-config --apps ${path} ${url} ${mac} >/dev/null`,
        name,
      ),
    ])
    await copyApps({ path, offset: 0, bytes: statSync(path).size }, root)
    rmSync(path)
  }
}

export function installFromMedia(lab: Lab): Promise<void> {
  return install(lab, copyFromIso)
}

export function installFromNetwork(lab: Lab): Promise<void> {
  return install(lab, copyFromBootServer)
}

/** No command reaches the site. */
async function install(lab: Lab, copy: typeof copyFromIso): Promise<void> {
  await createFolder(lab, await smallBase(lab.state.directory, { version: '1' }))
  writeHello(lab, '1.0.0')
  await follow(lab, 'Build a release')
  await follow(lab, 'Install it with the machines')
  await copy(lab, lab.hosts)
  const { step, message } = await helloUntil(lab, (item) => isFinal(item.step))
  assert.equal(step, 'running', message)
  await printsSoon(lab, `${inNotes} '/busybox seq 1000 >/data/rows; echo written'`, /written/)
  await checkHello(lab, '1.0.0')
}

/** Asks once a second during the work, and returns the different answers and errors. */
export async function answersDuring(lab: Lab, work: () => Promise<void>): Promise<readonly string[]> {
  const asked = [attempt(lab, curlHello(lab))]
  const done = work().then(() => true)
  while (!(await Promise.race([done, sleep(1_000)]))) asked.push(attempt(lab, curlHello(lab)))
  return [...new Set((await Promise.all(asked)).map(({ stdout, stderr }) => stdout + stderr))].toSorted()
}

export async function upgrade(lab: Lab): Promise<void> {
  writeHello(lab, '1.1.0')
  const answers = await answersDuring(lab, async () => {
    const output = await follow(lab, 'Upgrade it')
    assert.match(output, /~ Deployment web\n[^]*image: example.com\/hello:latest@sha256:\w+ -> /)
    assert.match(output, /hello +hello +1\.1\.0 +1\.1\.0 +1\.0\.0 +running/)
    await checkHello(lab, '1.1.0')
  })
  assert.deepEqual(answers, ['1.0.0', '1.1.0'])
  const [server] = hostsOf(await statuses(lab), 'control-plane')
  assert.match(await succeed(lab, 'helm list -n hello', server), /web\s+hello\s.*deployed\s+web-1\.1\.0/)
}

export async function applyBroken(lab: Lab): Promise<void> {
  writeHello(lab, '1.2.0', 'echo "$PASSWORD" >/dev/termination-log; exit 7', Math.max(15, 8 * timeFactor))
  await succeed(lab, 'muster app build hello')
  const answers = await answersDuring(lab, async () => {
    const { code, stderr } = await attempt(lab, 'muster app apply out/hello-1.2.0.app')
    assert.match(
      stderr,
      /hello 1\.2\.0 failed: pod web-\S+ on h\d+: container web exited with code 7.*Rolled back to 1\.1\.0\./,
    )
    assert.equal(code, 1)
  })
  assert.deepEqual(answers, ['1.1.0'])
  await checkHello(lab, '1.1.0')
  await printsSoon(
    lab,
    'kubectl describe nodes --show-events',
    /muster\/os-version=\d.*MusterApplicationsCurrent +False.*Warning +AppFailed/s,
  )
  assert.ok(!(await succeed(lab, 'muster events')).includes(password))
  const roots = hostsOn(lab).flatMap(({ root }) => [`${root}/var/lib/muster`, `${root}/var/log/*.log`])
  assert.equal(
    (await attempt(lab, `grep -rlsF -e ${password} -e ${btoa(password)} out apps ${roots.join(' ')}`)).stdout,
    '',
  )
  await succeed(lab, 'muster app apply out/hello-1.1.0.app --no-backup')
}

/** The new machine's ISO has the first version too. */
export async function checkNewNode(lab: Lab): Promise<void> {
  await copyFromIso(lab, lab.hosts.slice(-1))
  await printsSoon(lab, `ls ${lab.hosts.at(-1)!.root}/var/lib/rancher/muster/apps`, /^blobs\nmeta\n$/)
  await checkHello(lab, '1.1.0')
}

/** After every node has lost the previous version's image. */
export async function rollBack(lab: Lab): Promise<void> {
  for (const { name } of hostsOn(lab))
    await succeed(lab, `${ctrImages} ls -q | grep example.com/hello | xargs ${ctrImages} rm`, name)
  await follow(lab, 'Go back')
  await checkHello(lab, '1.0.0')
}
