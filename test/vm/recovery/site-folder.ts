// Proves on real firmware, kernel and disk that a site folder makes the next OS from the base that it has: the machine
// boots a root with a new hash tree, and after a replaced image key it trusts only the new one.
import { appendFileSync, copyFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'vitest'
import { etcdPatience, patience } from '../../../src/lab/vm/up.ts'
import { signingKey } from '../../../src/os/image/signing.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { createNetLab } from '../../support/netns.ts'
import { isoOf } from '../support/images.ts'
import { LanLaptop } from '../support/lan-laptop.ts'
import { mustExec, withVms } from '../support/machines.ts'
import { readSlots, runningVersion } from '../support/slots.ts'

export async function checkSiteFolder(): Promise<void> {
  using home = scratchDirectory(join(tmpdir(), 'muster-laptop-'))
  await using network = await createNetLab('folder', [{}])
  const at = (name: string): string => join(home.path, name)
  const laptop = new LanLaptop(network.host(0), home.path)
  copyFileSync(join(dirname(isoOf('a')), 'muster.base'), at('a.base'))

  await laptop.run('muster init shop --machines 1 --ssh-key none --base ~/a.base')
  // Emulated machines cannot keep the usual timers.
  appendFileSync(at('shop/site.yaml'), etcdPatience + patience)
  await laptop.run('cd shop; muster iso --image-version 2.0.0')

  const options = {
    name: 'folder',
    nodes: 1,
    iso: at('shop/out/muster.iso'),
    memoryMiB: 1_024,
    start: false,
  }
  await withVms({ ...options, inject: async () => {} }, async (lab) => {
    const expectRunning = async (version: string): Promise<void> => {
      expect(runningVersion(await readSlots(lab, 'm1'))).toBe(version)
      const { publicPem } = signingKey(at('shop/secrets/image.key'), false)
      expect(await mustExec(lab, 'm1', ['sh', '-c', 'cat /usr/lib/muster/image-keys/*'])).toBe(publicPem)
    }
    await laptop.plugInto(lab)
    await lab.start('m1')
    await laptop.run('cd shop; muster kubeconfig --wait')
    await expectRunning('2.0.0')

    await laptop.run('cp -a shop stolen; cd shop; muster key replace image; muster site upgrade')
    await expectRunning('2.0.0-1')
    const refusal = await laptop.run('cd stolen; ! muster site upgrade --image-version 9.0.0 2>&1')
    expect(refusal).toContain('ERR_SITE_SIGNATURE')
  })
}
