import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Lab } from '../../../src/lab/lab.ts'
import { saveImage, webServer } from '../../support/container-image.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { attempt, ctrImages, folderOf, printsSoon, succeed, write } from './hello.ts'

// Applications of other shapes, beside that of hello.ts.

const applyNext = 'muster app build other.yaml --out other.app; muster app apply other.app --no-backup'

/** Pods that muster does not manage, as those of Flux, name an image by its tag or by the digest of its index. */
export async function supplyImagesAlone(lab: Lab): Promise<void> {
  const digestOf = (version: string): string => `sha256:${version.repeat(64)}`
  const run = async (pod: string, image: string, version: string): Promise<void> => {
    await succeed(lab, `kubectl run ${pod} --image example.com/solo${image} --image-pull-policy IfNotPresent`)
    await printsSoon(lab, `kubectl exec ${pod} -- /busybox cat /www/index.html`, new RegExp(`^${version}$`))
  }
  for (const version of ['1', '2', '3', '4']) {
    saveImage(join(folderOf(lab), 'other.tar'), 'solo', webServer(version))
    const images = [{ name: `example.com/solo:stable@${digestOf(version)}`, archive: 'other.tar' }]
    write(lab, 'other.yaml', JSON.stringify({ name: 'solo', version, images }))
    await succeed(lab, applyNext)
    if (version === '1') await run('by-digest', `@${digestOf('1')}`, '1')
  }
  await run('by-tag', ':stable', '4')
  // The first is still in use, and the third is the previous release.
  const host = await succeed(lab, 'kubectl get pod by-digest -o jsonpath={..nodeName}')
  await printsSoon(lab, `${ctrImages} ls -q | sed -nE 's/.*:(.)\\1{63}/\\1/p'`, /^1\n3\n4\n$/, host)
  await succeed(lab, 'kubectl delete pod by-digest by-tag --now; muster app remove solo --no-backup')
  await printsSoon(lab, `${ctrImages} ls -q | grep -c solo`, /^0/, host)
}

/** @param start its container's script @param test that of its Helm test */
function writeDatabase(
  lab: Lab,
  version: string,
  start: string,
  test: string,
  timeoutSeconds = 100 * timeFactor,
): void {
  const [labels, image] = [{ app: 'till' }, 'example.com/notes:1']
  const container = (script: string): object => ({
    name: 'till',
    image,
    command: ['/busybox', 'sh', '-c', script],
  })
  const readinessProbe = { tcpSocket: { port: 80 }, periodSeconds: 1 }
  const spec = { terminationGracePeriodSeconds: 1, containers: [{ ...container(start), readinessProbe }] }
  const files = {
    'till/set.json': {
      apiVersion: 'apps/v1',
      kind: 'StatefulSet',
      metadata: { name: 'till' },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
    'till/test.json': {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'check', annotations: { 'helm.sh/hook': 'test' } },
      spec: { restartPolicy: 'Never', containers: [container(test)] },
    },
    'other.yaml': {
      name: 'till',
      version,
      namespace: 'default',
      adopt: true,
      settle: '0s',
      timeout: `${timeoutSeconds}s`,
      parts: [{ name: 'till', manifests: 'till', test: true }],
      images: [{ name: image, archive: 'hello/notes.tar' }],
    },
  }
  for (const [name, content] of Object.entries(files)) write(lab, name, JSON.stringify(content))
}

/** A StatefulSet does not replace a broken pod by itself. */
export async function adoptDatabase(lab: Lab): Promise<void> {
  writeDatabase(lab, '1', '. /start', 'exit 0')
  await succeed(lab, `kubectl apply -f till/set.json; ${applyNext}`)
  writeDatabase(lab, '2', 'exit 7', 'exit 0', 15 * timeFactor)
  assert.match(
    (await attempt(lab, applyNext)).stderr,
    /till 2 failed: pod till-0 .*code 7.*Rolled back to 1\./,
  )
  writeDatabase(lab, '3', '. /start', 'exit 9')
  assert.match(
    (await attempt(lab, applyNext)).stderr,
    /till 3 failed: pod check .*code 9.*Rolled back to 1\./,
  )
  await succeed(lab, 'muster app remove till --no-backup; kubectl delete pod check')
}
