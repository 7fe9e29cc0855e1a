// Proves with the real agent and command line of 0.4.0 that its application runs on when the site is upgraded, takes a release
// of today, and goes back to its own, with its volume and its secret. Halfway, each agent gets a release from the other.
// Needs root.
import { randomBytes } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { labHome } from '../../src/lab/state.ts'
import { saveImage } from '../support/container-image.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { realK3s } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import {
  checkHello,
  createFolder,
  ctrImages,
  folderOf,
  follow,
  inNotes,
  succeed,
  write,
  writeHello,
} from './application/hello.ts'
import { upgrade } from './application/release-steps.ts'
import { settled } from './support/disasters.ts'
import { releasedProgram } from './support/release.ts'
import { createVolumeSite } from './support/volumes.ts'

const program = [process.execPath, fileURLToPath(new URL('fixtures/either-release.ts', import.meta.url))]
const hosts = ['h1', 'h2']

it(
  'an application that 0.4.0 has built and applied is upgraded and rolled back',
  async () => {
    const released = releasedProgram('0.4.0')
    expect(released, 'this checkout lacks the history').toBeDefined()
    const dismiss = reapAfterThisProcess(labHome.directoryOf('mixed-apps'))
    const lab = await createVolumeSite('mixed-apps', 2, realK3s, '', { program, startAgents: false })
    onTestFinished(() => lab.down().then(dismiss))
    const old = (words: string): Promise<string> => succeed(lab, `${process.execPath} ${released} ${words}`)
    const identities = (): Promise<string> =>
      succeed(lab, 'kubectl -n hello get pvc,service,deployment -o jsonpath={.items[*].metadata.uid}')
    const pods = (): Promise<string> => succeed(lab, 'kubectl -n hello get pods -o name')

    for (const { root } of lab.hosts) writeFileSync(join(root, 'old-release'), '0.4.0')
    await Promise.all(hosts.map((host) => lab.start(host)))
    await settled(lab, hosts, 1)
    createFolder(lab)
    writeHello(lab, '1.0.1')
    await old('app build hello')
    writeHello(lab, '1.0.0')
    await old('app build hello')
    await old('app secret hello hello --from-env-file hello.env')
    await old('app apply out/hello-1.0.0.app')
    await succeed(lab, `${inNotes} '/busybox seq 1000 >/data/rows'`)
    await checkHello(lab, '1.0.0')
    const before = { identities: await identities(), pods: await pods() }

    for (const { name, root } of lab.hosts) {
      rmSync(join(root, 'old-release'))
      await lab.restart(name)
      await settled(lab, hosts, 1)
      await checkHello(lab, '1.0.0')
      if (name === hosts[0])
        for (const host of hosts) await spreadFrom(lab, host, `${process.execPath} ${released}`)
    }
    expect(await pods()).toBe(before.pods)

    await upgrade(lab)
    await follow(lab, 'Go back')
    await checkHello(lab, '1.0.0')
    await succeed(lab, 'muster app apply out/hello-1.0.1.app')
    await checkHello(lab, '1.0.1')
    expect(await identities()).toBe(before.identities)
  },
  900_000 * timeFactor,
)

/** Uploads a release of many chunks to one node. Its image must reach the containerd of both. */
async function spreadFrom(lab: Lab, entrance: string, muster: string): Promise<void> {
  const name = `via-${entrance}`
  write(
    lab,
    `${name}/app.yaml`,
    `{ name: ${name}, version: 1.0.0, images: [{ name: ${name}, archive: image.tar }] }`,
  )
  saveImage(join(folderOf(lab), name, 'image.tar'), name, { data: randomBytes(30e6) })
  await succeed(lab, `${muster} app build ${name}; ${muster} app apply out/${name}-1.0.0.app`, entrance)
  for (const host of hosts) expect(await succeed(lab, `${ctrImages} list -q`, host)).toContain(name)
}
