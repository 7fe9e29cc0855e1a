// Proves with real Helm and pods what application.lab.ts has no time for: a power cut during `helm upgrade`, a stick with
// a release and an OS image, and a removal. Needs root.
import assert from 'node:assert/strict'
import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { appPaths } from '../../src/apps/places.ts'
import { isFinal } from '../../src/apps/record.ts'
import type { Lab } from '../../src/lab/lab.ts'
import {
  checkHello,
  folderOf,
  helloUntil,
  hostsOn,
  printsSoon,
  succeed,
  writeHello,
} from './application/hello.ts'
import { installFromMedia } from './application/release-steps.ts'
import { shopScenario } from './application/scenario.ts'
import { imageIn, rolloutUntil } from './support/rollout.ts'

async function cutDuringHelm(lab: Lab): Promise<void> {
  writeHello(lab, '2.0.0', '/busybox sleep 20; exec /busybox httpd -f -h /www')
  await succeed(lab, 'muster app build hello; muster app apply out/hello-2.0.0.app --no-wait')
  await printsSoon(lab, 'helm history web -n hello --max 1', /pending-upgrade/)
  const { name } = hostsOn(lab).find((host) => lab.log(host.name).includes('accepted hello 2.0.0'))!
  await lab.cutPower(name)
  await lab.start(name)
  const { step, message } = await helloUntil(lab, (item) => isFinal(item.step))
  assert.equal(step, 'running', message)
  await checkHello(lab, '2.0.0')
}

/** The release and the reboots must wait for each other. */
async function plugStick(lab: Lab): Promise<void> {
  writeHello(lab, '3.0.0')
  await succeed(lab, 'muster app build hello; mkdir stick; muster rollout status -o json >rollout.json')
  await succeed(lab, `muster stick stick --app out/hello-3.0.0.app --image ${imageIn(folderOf(lab), '9')}`)
  const port = join(hostsOn(lab)[0]!.root, appPaths.stick)
  mkdirSync(dirname(port), { recursive: true })
  renameSync(join(folderOf(lab), 'stick'), port)
  await printsSoon(lab, 'muster events', /accepted hello 3\.0\.0\. The site has accepted OS image 9/)
  rmSync(port, { recursive: true })
  await rolloutUntil(
    lab,
    'the image is rolled out',
    600,
    ({ state, image }) => state === 'done' && image?.version === '9',
  )
  await checkHello(lab, '3.0.0')
}

async function removeAndApply(lab: Lab): Promise<void> {
  assert.match(await succeed(lab, 'muster app remove hello'), /the volume claims notes/)
  assert.equal(
    await succeed(lab, 'kubectl -n hello get deploy,ds,pvc -o name'),
    'persistentvolumeclaim/notes\n',
  )
  await succeed(lab, 'muster app apply out/hello-1.0.0.app')
  await checkHello(lab, '1.0.0')
}

shopScenario('app-faults', {
  bootstrap: installFromMedia,
  'a power cut during helm upgrade': cutDuringHelm,
  'a stick with a release and an OS image': plugStick,
  'app remove, and a new installation': removeAndApply,
})
