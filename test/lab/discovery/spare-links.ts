// Proves with real agents that a site too large for a full mesh closes its spare links, and works without them. More than 100
// agents do not fit on one computer, so these are built with smaller numbers: each wants 3 peers instead of 16.
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Plugin } from 'rolldown'
import { beforeAll, expect } from 'vitest'
import { bundleCommand } from '../../../scripts/bundle-command.ts'
import { MusterClient } from '../../../src/client/client.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { bundle, until } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually, isReady } from '../support/kubernetes.ts'
import { linkCounts } from '../support/links.ts'
import { everyPairPings, inOverlay } from '../support/paths.ts'
import { oneLab } from '../support/scenarios.ts'

const nodes = 9
const constants = { fullMeshMax: 4, ringNeighbours: 1, randomContacts: 1, votersMax: 3 }

/** The ring, each node's random choice, and the links between three voters. A full mesh has 36. */
const linksMax = nodes * (constants.ringNeighbours + constants.randomContacts) + 3

const scaledDown: Plugin = {
  name: 'scaled-down',
  transform: {
    filter: { id: /core\/(membership\/contacts|model\/limits)\.ts$/ },
    handler: (code) =>
      Object.entries(constants).reduce(
        (text, [name, value]) => text.replace(new RegExp(`(?<=const ${name} = )\\d+`), String(value)),
        code,
      ),
  },
}

async function linksOf(lab: Lab): Promise<number> {
  return (await linkCounts(lab)).reduce((sum, count) => sum + count) / 2
}

async function spareLinksClose(lab: Lab): Promise<void> {
  await until(lab, 'all are ready', 300, (said) => said.size === nodes && [...said.values()].every(isReady))
  const counts: number[] = []
  const end = performance.now() + 300_000 + 60_000 * timeFactor
  // They must stay closed for a minute, in which discovery finds every node again.
  while (counts.length < 7 || counts.slice(-7).some((count) => count > linksMax)) {
    expect(performance.now(), `links, every 10 s: ${counts}`).toBeLessThan(end)
    counts.push(await linksOf(lab))
    await sleep(10_000)
  }
  process.stdout.write(`links, every 10 s: ${counts}\n`)
}

export function withoutFullMesh(): void {
  const program = join(dirname(bundle), 'muster-scaled-down.js')
  beforeAll(async () => void (await bundleCommand(program, [scaledDown])))
  const scenario = oneLab({
    name: 'spare-links',
    nodes,
    controlPlane: 1,
    program: [process.execPath, program],
  })

  scenario('closes the links that its bootstrap has opened', spareLinksClose)

  scenario('carries packets and reports between nodes that have no link', async (lab) => {
    await everyPairPings(lab, await inOverlay(lab))
    const client = new MusterClient({ socket: lab.socket('h1') })
    let unknown: readonly string[] = []
    await eventually(
      lab,
      () => `no report from ${unknown}`,
      30,
      async () => {
        const site = await client.site()
        unknown = site.nodes.filter(({ health }) => health === 'unknown').map(({ name }) => name)
        return site.nodes.length === nodes && unknown.length === 0 ? true : undefined
      },
    )
    expect(await linksOf(lab)).toBeLessThanOrEqual(linksMax)
  })

  scenario('closes them after a restart too, when the private DHT runs', async (lab) => {
    for (const { name } of lab.hosts) await lab.restart(name)
    await spareLinksClose(lab)
    await everyPairPings(lab, await inOverlay(lab))
  })
}
