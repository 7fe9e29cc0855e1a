import { setTimeout as sleep } from 'node:timers/promises'
import type { FleetItem, FleetStatus } from '../../../src/api/fleet-resources.ts'
import { demand } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { runCommand } from '../site/laptop.ts'
import { save } from './arrange.ts'

export const fleet = {
  /** For a site of one node that runs the application. */
  async 'pods fail after their release'(owner: Owner) {
    const node = owner.nodes[0]!
    const after = async (minutes: number): Promise<FleetItem> => {
      await sleep(minutes * 60_000)
      const { stdout } = await runCommand(owner.site, undefined, 'fleet status -o json')
      return (JSON.parse(stdout) as FleetStatus).items[0]!
    }
    await owner.must(
      `fleet add ${save('fleet.yaml', owner.file)} --name shop --directory ${node.path('/mnt/share')}`,
    )
    const { running } = (await node.get('GET /v1/apps')).items[0]!
    const healthyMs = ({ status }: FleetItem): number =>
      status?.releases.find(({ ids }) => ids.includes(running!.release))?.healthyMs ?? 0
    const before = await after(7)
    demand(healthyMs(before) > 240_000, 'application', `it has no healthy time: ${JSON.stringify(before)}`)

    const web = node.appCluster!.helm['web']!.at(-1)!
    web.version += '-broken'
    const { message } = await after(6)
    demand(message.includes('Deployment web is not ready'), 'application', `the fleet shows '${message}'`)

    web.version = running!.version
    const healed = await after(2)
    demand(
      healed.state === 'healthy' && healthyMs(healed) < 120_000,
      'application',
      `its time has not started again: ${JSON.stringify(healed)}`,
    )
  },
}
