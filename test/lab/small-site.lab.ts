// Proves backups, channels, network boot and recovery keys on one site: a server and a worker that boot from images.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe } from 'vitest'
import type { Lab } from '../../src/lab/lab.ts'
import { checkBackups } from './steps/backups.ts'
import { checkChannel } from './steps/channel.ts'
import { checkNetboot } from './steps/netboot.ts'
import { checkRecoveryKeys } from './steps/recovery-keys.ts'
import { settled } from './support/disasters.ts'
import { hostsOf } from './support/kubernetes.ts'
import { imageIn, versionOn } from './support/rollout.ts'
import { oneLab } from './support/scenarios.ts'

describe('a server and a worker', () => {
  const images = mkdtempSync(join(tmpdir(), 'muster-small-site-'))
  afterAll(() => rmSync(images, { recursive: true, force: true }))
  const scenario = oneLab({ name: 'small-site', nodes: 2, controlPlane: 1, image: imageIn(images, '1') })

  scenario('the worker keeps the backups of the only server', async (lab) => {
    const { server, worker } = await ready(lab)
    await checkBackups(lab, server, worker)
  })

  scenario('the site follows a channel', async (lab) => {
    await ready(lab)
    await checkChannel(lab, images)
  })

  scenario('an upgraded node serves its image to a new machine', async (lab) => {
    const { worker } = await ready(lab)
    await checkNetboot(lab, worker, join(images, versionOn(lab, worker)))
  })

  scenario('the site keeps the recovery key of a node that is down', async (lab) => {
    const { server, worker } = await ready(lab)
    await checkRecoveryKeys(lab, server, worker)
  })
})

async function ready(lab: Lab): Promise<{ readonly server: string; readonly worker: string }> {
  const said = await settled(lab, ['h1', 'h2'], 1)
  return { server: hostsOf(said, 'control-plane')[0]!, worker: hostsOf(said, 'worker')[0]! }
}
