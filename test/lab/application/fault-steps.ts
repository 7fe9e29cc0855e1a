import assert from 'node:assert/strict'
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { appPaths } from '../../../src/apps/places.ts'
import { isFinal } from '../../../src/apps/record.ts'
import { gateway } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { startRegistry } from '../../support/registry.ts'
import { settled } from '../support/disasters.ts'
import { hostsOf } from '../support/kubernetes.ts'
import { imageIn, rolloutUntil, startsOf } from '../support/rollout.ts'
import {
  attempt,
  checkHello,
  folderOf,
  helloUntil,
  inNotes,
  password,
  printsSoon,
  succeed,
  writeHello,
} from './hello.ts'

// What happens to the application of hello.ts on a site with one server, and at most one worker.

const slowStart = '/busybox sleep 15; exec /busybox httpd -f -h /www'

/** Waits until all hosts are ready. A single one is both. */
async function rolesOf(lab: Lab): Promise<{ readonly server: string; readonly worker: string }> {
  const names = lab.hosts.map(({ name }) => name)
  const [server = ''] = hostsOf(await settled(lab, names, 1), 'control-plane')
  return { server, worker: names.find((name) => name !== server) ?? server }
}

/** Builds a version, and returns its file. */
async function release(lab: Lab, version: string, start?: string): Promise<string> {
  writeHello(lab, version, start)
  await succeed(lab, 'muster app build hello')
  return `out/hello-${version}.app`
}

async function endsRunning(lab: Lab, version: string): Promise<void> {
  const { step, message } = await helloUntil(
    lab,
    (item) => item.wanted?.version === version && isFinal(item.step),
  )
  assert.equal(step, 'running', message)
  await checkHello(lab, version)
}

async function rolledOut(lab: Lab, version: string): Promise<void> {
  await rolloutUntil(
    lab,
    'the image is rolled out',
    600,
    ({ state, image }) => state === 'done' && image?.version === version,
  )
}

/** Stands for a network share that all hosts mount. */
export function shareOffsite(lab: Lab): void {
  const share = join(lab.state.directory, 'offsite')
  mkdirSync(share)
  for (const { root } of lab.hosts) symlinkSync(share, join(root, 'offsite'))
}

export async function cutDuringHelm(lab: Lab): Promise<void> {
  const [{ server, worker }, file] = [await rolesOf(lab), await release(lab, '2.0.0', slowStart)]
  assert.match(await succeed(lab, `muster app diff ${file}`, worker), /~ Deployment web/)
  await succeed(lab, `muster app apply ${file} --no-wait`, worker)
  await printsSoon(lab, 'kubectl -n hello get secrets -l status=pending-upgrade', /\.web\./)
  await lab.cutPower(server)
  await lab.start(server)
  await endsRunning(lab, '2.0.0')
  assert.match(await succeed(lab, 'helm history web -n hello', server), /Interrupted.*\n.*deployed/)
}

export async function shrinkDisk(lab: Lab): Promise<void> {
  const [{ server, worker }, file] = [await rolesOf(lab), await release(lab, '3.0.0')]
  const { running } = await helloUntil(lab, () => true)
  const store = join(hostOf(lab.state, worker).root, appPaths.directory)
  // The same content, and 1 MB to spare.
  await succeed(
    lab,
    `cp -aT ${store} store; mount -t tmpfs -o size=$(($(du -sk store | cut -f1) + 1000))k small ${store}; cp -aT store ${store}`,
    worker,
  )
  const { stderr } = await attempt(lab, `muster app apply ${file}`, server)
  await succeed(lab, `umount --lazy ${store}; rm -r store`, worker)
  assert.match(stderr, /disk is too small for the release: unpacking it needs [\d.]+ MB/)
  await checkHello(lab, running!.version)
  await succeed(lab, `muster app apply ${file}`, server)
  await checkHello(lab, '3.0.0')
}

/** The key of a CI job raises the version, and the site's values stay. */
export async function followChannel(lab: Lab): Promise<void> {
  const enter = ['nsenter', `--target=${lab.state.init.pid}`, '--net']
  await using registry = await startRegistry({ address: gateway.address4, enter })
  const { root } = hostOf(lab.state, (await rolesOf(lab)).server)
  const registries = join(root, 'etc/rancher/k3s/registries.yaml')
  writeFileSync(registries, registry.registriesYaml('/etc/registry.crt'))
  writeFileSync(join(root, 'etc/registry.crt'), registry.certificate)
  const [tag, muster] = [`oci:${registry.host}/hello:stable`, `DOCKER_CONFIG=${registry.dockerConfig} muster`]
  const publish = async (version: string, flags = '--signing-key ci.key'): Promise<void> => {
    writeHello(lab, version)
    await succeed(lab, `${muster} app build hello ${flags} --out ${tag}`)
  }
  await succeed(
    lab,
    'openssl genpkey -algorithm ed25519 -out ci.key; openssl pkey -in ci.key -pubout -out apps/hello/release.pub',
  )
  await publish('4.0.0')
  await succeed(lab, `${muster} app apply ${tag} --follow --poll-interval 5s`)
  await publish('4.1.0')
  await endsRunning(lab, '4.1.0')
  await publish('4.2.0', '')
  await printsSoon(lab, 'muster app status', /has 4\.2\.0, which is ignored: the key that signed it may not/)
  rmSync(registries)
}

export async function plugStick(lab: Lab): Promise<void> {
  const [{ worker }, file] = [await rolesOf(lab), await release(lab, '5.0.0')]
  const port = join(hostOf(lab.state, worker).root, appPaths.stick)
  const plug = async (stick: string, shown: RegExp): Promise<void> => {
    mkdirSync(dirname(port), { recursive: true })
    renameSync(join(folderOf(lab), stick), port)
    await printsSoon(lab, 'muster events', shown)
    rmSync(port, { recursive: true })
  }
  await succeed(lab, 'mkdir -p old new; muster stick old --app out/hello-1.0.0.app')
  await succeed(lab, 'muster rollout status -o json >rollout.json')
  await succeed(lab, `muster stick new --app ${file} --image ${imageIn(folderOf(lab), '2')}`)
  await plug('new', /accepted hello 5\.0\.0\. The site has accepted OS image 2/)
  await rolledOut(lab, '2')
  await plug('old', /Not applied: the site has a newer request for hello/)
  await endsRunning(lab, '5.0.0')
}

/** The request goes to the first node that is back from its reboot, and still on trial. */
export async function applyDuringRollout(lab: Lab): Promise<void> {
  const [{ server }, file] = [await rolesOf(lab), await release(lab, '6.0.0')]
  const starts = startsOf(lab).get(server)
  await succeed(lab, `muster rollout start --image ${imageIn(folderOf(lab), '3')} --no-wait`)
  await rolloutUntil(lab, 'the server reboots', 300, () => startsOf(lab).get(server) !== starts)
  await printsSoon(lab, `muster app apply ${file} --no-wait`, /6\.0\.0/)
  await rolledOut(lab, '3')
  await endsRunning(lab, '6.0.0')
}

export async function applyDuringMove(lab: Lab): Promise<void> {
  const from = await notesHost(lab)
  const { name: to } = lab.hosts.find(({ name }) => name !== from)!
  await succeed(lab, `muster app apply ${await release(lab, '7.0.0', slowStart)} --no-wait`)
  await helloUntil(lab, ({ step }) => step === 'upgrading')
  assert.match(
    await succeed(lab, `muster volume move hello/notes --to ${to} --yes`),
    /waiting for the change of the application hello/,
  )
  await endsRunning(lab, '7.0.0')
}

function notesHost(lab: Lab): Promise<string> {
  return succeed(lab, 'kubectl -n hello get pods -l app=notes -o jsonpath={..nodeName}')
}

export async function applyWithoutWorker(lab: Lab): Promise<void> {
  const [{ server, worker }, file] = [await rolesOf(lab), await release(lab, '8.0.0')]
  if ((await notesHost(lab)) !== server)
    await succeed(lab, `muster volume move hello/notes --to ${server} --yes`)
  await lab.cutPower(worker)
  await printsSoon(lab, 'kubectl get nodes', /NotReady/)
  await succeed(lab, `muster app apply ${file}`)
  await lab.start(worker)
  await rolesOf(lab)
  await checkHello(lab, '8.0.0')
  await printsSoon(lab, 'kubectl get nodes -o jsonpath=[{..taints}]', /^\[\]$/)
}

export async function removeAndApply(lab: Lab): Promise<void> {
  assert.match(await succeed(lab, 'muster app remove hello'), /the volume claims notes/)
  assert.equal(
    await succeed(lab, 'kubectl -n hello get deploy,ds,pvc -o name'),
    'persistentvolumeclaim/notes\n',
  )
  await succeed(lab, 'muster app apply out/hello-1.0.0.app')
  await checkHello(lab, '1.0.0')
}

/** With the command that the rollback prints. */
export async function undoMigration(lab: Lab): Promise<void> {
  const { running } = await helloUntil(lab, () => true)
  await succeed(lab, `muster app apply ${await release(lab, '9.0.0')}`)
  await succeed(lab, `${inNotes} 'echo migrated >/data/rows'; muster app rollback hello`)
  const again = await succeed(lab, 'muster app rollback hello')
  assert.match(again, /already rolled back/)
  await succeed(lab, `${/before the change to 9\.0\.0: (.*)/.exec(again)![1]} --yes`)
  await checkHello(lab, running!.version)
  assert.match(
    await succeed(
      lab,
      'muster support bundle.tgz; tar -xzOf bundle.tgz >bundle; rm bundle.tgz; grep -c hello bundle',
    ),
    /^[1-9]/m,
  )
  assert.equal((await attempt(lab, `grep -F -e ${password} -e ${btoa(password)} bundle`)).code, 1)
}

/** The running release comes from the off-site directory, and the previous one from the site folder. */
export async function restoreOnNewMachines(lab: Lab): Promise<void> {
  const { running } = await helloUntil(lab, () => true)
  const file = await release(lab, '10.0.0')
  await succeed(lab, `muster app apply ${file}; muster backup site.age --force`)
  await printsSoon(lab, 'ls ../offsite', /^hello-10\.0\.0-\w+\.app$/m)
  await succeed(lab, `rm -f ${file} ../offsite/hello-${running!.version}-*`)
  await Promise.all(lab.hosts.map(({ name }) => lab.cutPower(name)))
  await Promise.all(lab.hosts.map(({ name }) => lab.wipe(name)))
  await rolesOf(lab)
  await succeed(lab, 'muster restore site.age --yes')
  await checkHello(lab, '10.0.0')
  await succeed(lab, 'muster app rollback hello')
  await checkHello(lab, running!.version)
}
