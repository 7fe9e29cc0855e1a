// How long a client that knows only the site's name is not fully served after the holder of the address loses power.
import { setTimeout as sleep } from 'node:timers/promises'
import { siteAddress } from '../../src/lab/addresses.ts'
import { holdersOf } from '../../test/lab/support/api-address.ts'
import { atGateway } from '../../test/lab/support/registry.ts'
import { shopConfig, Till } from '../../test/lab/support/till.ts'
import { startAvahi } from '../../test/support/avahi.ts'
import { withLab } from '../../test/support/site.ts'
import type { Figure } from './figures.ts'

export async function measureAddress(runs: number, bundle: string): Promise<Figure[]> {
  const values: number[] = []
  const hosts = ['h1', 'h2', 'h3']
  const options = { name: 'bench-address', nodes: 3, pods: true, program: [process.execPath, bundle] }
  await withLab({ ...options, moreConfig: shopConfig(siteAddress) }, async (lab) => {
    using avahi = await startAvahi(atGateway(lab))
    const till = new Till(lab, avahi, 'http://shop.local:8080')
    for (let run = 0; run < runs; run++) {
      await till.servedBy(hosts, 600)
      await sleep(20_000)
      const [holder] = await holdersOf(lab, siteAddress)
      values.push(await till.afterPowerCut([holder!]))
      await lab.start(holder!)
    }
  })
  return [
    {
      what: "from the holder's power cut until no request fails",
      unit: 's',
      values,
      goal: { of: 'max', most: 10 },
    },
  ]
}
