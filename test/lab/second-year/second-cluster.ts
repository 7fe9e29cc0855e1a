// Proves that a site's first media stop bootstrapping, and that the folder stays with its cluster if a copy of them has done so in time.
import { appendFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { openMedia } from '../../../src/os/image/media.ts'
import { bundle, clustersOf, statuses, until } from '../../support/site.ts'
import { settled } from '../support/disasters.ts'
import { configure } from '../support/gater.ts'
import { Laptop } from '../support/laptop.ts'
import { oneLab } from '../support/scenarios.ts'
import { countOn, usedUp } from '../../../src/system/installed-count.ts'

export function secondCluster(): void {
  const laptop = new Laptop()
  afterAll(() => laptop.remove())

  const scenario = oneLab({
    name: 'second-cluster',
    places: [{ kind: 'nat', hosts: 3, extras: ['laptop'] }],
    startAgents: false,
  })
  /** As if its cable were out. */
  const apart =
    'table inet apart { chain input { type filter hook input priority 0; iifname eth0 drop; }; chain output { type filter hook output priority 0; oifname eth0 drop; }; }'
  const inFolder = (lab: Lab, script: string, code = 0): Promise<string> =>
    laptop.run(lab, `cd shop; ${script}`, code)
  const ofIso = (): string => String(openMedia(join(laptop.home, 'shop/out/muster.iso')).read('config.yaml'))
  const ofFolder = (): string => readFileSync(join(laptop.home, 'shop/site.yaml'), 'utf8')
  const expired = (): string => ofIso().replace(/until: [\d-]+/, 'until: 2020-01-01')
  const server = (): string | undefined =>
    /server: .*/.exec(readFileSync(join(laptop.home, '.kube/config'), 'utf8'))?.[0]

  scenario(
    'of two machines that boot away from the site, that from a fresh copy of the first ISO bootstraps, and that with site.yaml waits',
    async (lab) => {
      laptop.installBundle(bundle)
      await laptop.downloadBase('1.0.0')
      await laptop.run(
        lab,
        `muster init shop --machines 1 ${laptop.answers}; sed -i /^hostname/d shop/site.yaml`,
      )
      // The lab's switch forwards at once.
      appendFileSync(join(laptop.home, 'shop/site.yaml'), '  bootstrap: { delay: 1s }\n')
      await inFolder(lab, 'muster iso')
      for (const host of ['h1', 'h2']) configure(lab, host, ofIso())
      await lab.start('h1')
      expect(await inFolder(lab, 'muster kubeconfig --wait')).toContain('stays with it')
      expect(await countOn(join(laptop.home, 'shop/out/muster.iso'))).toBe(usedUp)
      configure(lab, 'h3', ofFolder())
      for (const host of ['h2', 'h3']) await lab.exec(host, ['nft', apart])
      await Promise.all(['h2', 'h3'].map((host) => lab.start(host)))
      await settled(lab, ['h2'], 1)
      const { plan, waiting } = (await statuses(lab)).get('h3')!
      expect([plan, waiting[0]?.message]).toEqual([null, expect.stringContaining('only joins')])
      await lab.cutPower('h3')
    },
  )

  scenario('the folder stays with its own, and says that there is another', async (lab) => {
    const own = server()
    await lab.exec('h2', ['nft', 'delete table inet apart'])
    await until(lab, 'both report it', 120, (said) =>
      ['h1', 'h2'].every((host) => said.get(host)?.conditions.some(({ reason }) => reason === 'TwoClusters')),
    )
    for (let round = 0; round < 5; round++) {
      const output = await inFolder(lab, 'muster kubeconfig --merge')
      expect(server()).toBe(own)
      expect(output, await inFolder(lab, 'muster events')).toContain('two clusters')
    }
    await lab.pause('h1')
    expect(await inFolder(lab, 'muster get nodes', 1)).toContain('ERR_SITE_CLUSTER')
    await lab.resume('h1')
  })

  scenario('one command folds the other in, and the machine that waited joins', async (lab) => {
    const own = (await statuses(lab)).get('h1')!.plan!.clusterId
    await until(lab, 'h1 hears h2', 120, (said) =>
      said.get('h1')!.conditions.some(({ reason }) => reason === 'TwoClusters'),
    )
    expect(await inFolder(lab, 'muster heal --yes')).toMatch(/Site: +shop\nKeeps: +h1.*\nDrops: .* h2/)
    await lab.start('h3')
    expect([...clustersOf(await settled(lab, ['h1', 'h2', 'h3'], 1))]).toEqual([own])
  })

  scenario(
    'after all machines are lost, a restore from the first ISO makes the new cluster its own',
    async (lab) => {
      await inFolder(lab, 'muster backup create site.age')
      await Promise.all(['h1', 'h2', 'h3'].map((host) => lab.cutPower(host)))
      configure(lab, 'h1', expired())
      await lab.wipe('h1')
      await until(
        lab,
        'it waits',
        60,
        (said) => said.get('h1')?.waiting[0]?.message.includes('only joins') === true,
      )
      expect(await inFolder(lab, 'muster token rotate', 1)).toContain('ERR_SITE_STRANGER')
      expect(await inFolder(lab, 'muster start', 1)).toContain('forget-cluster')
      expect(await inFolder(lab, 'muster site forget-cluster; muster start')).toContain('1 machine may')
      expect(ofFolder()).toContain('delay: 1s')
      const { clusterId } = (await settled(lab, ['h1'], 1)).get('h1')!.plan!
      await inFolder(lab, 'muster restore site.age --yes')
      expect(await inFolder(lab, 'cat muster-site.json; muster get nodes')).toContain(clusterId)
    },
  )
}
