import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { createNetLab } from '../../test/support/netns.ts'
import type { Figure } from './figures.ts'

const program = fileURLToPath(new URL('site-host.ts', import.meta.url))

/** What one node has used in a period. */
export interface SiteCost {
  readonly cpuPercent: number
  readonly requests: number
}

/**
 * Measures what a dashboard costs the node that it looks through, in a site of 100. That node is a process with the agent's API,
 * site view and libp2p host. The other 99 are libp2p hosts in a second process, which also runs the dashboard's streams. All views
 * come from a simulated bootstrap, so no core runs.
 */
export async function measureSite(runs: number, seconds: number): Promise<readonly Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-bench-site-'))
  const socket = join(directory, 'agent.sock')
  try {
    await using lab = await createNetLab('bench-site', [{ ipv4: '192.0.2.1/24' }, { ipv4: '192.0.2.2/24' }])
    const [node, others] = [
      lab.host(0).node(program, 'node', socket),
      lab.host(1).node(program, 'others', socket),
    ]
    const ask = async <T>(child: typeof node, command: object): Promise<T> => {
      const from = child.lines.length
      child.tell(command)
      return child.until(
        `a response to ${JSON.stringify(command)}`,
        (line) => line as T,
        180_000 + seconds * 1_000,
        from,
      )
    }
    await Promise.all([ask(node, { do: 'start' }), ask(others, { do: 'start' })])
    const measure = (): Promise<SiteCost> => ask(node, { do: 'measure', seconds })
    const closed = await measure()
    const { ms } = await ask<{ ms: number }>(others, { do: 'open' })
    const open: SiteCost[] = []
    for (let run = 1; run <= runs; run++) open.push(await measure())
    const { current } = await ask<{ current: number }>(others, { do: 'close' })
    if (current !== 100) throw new Error(`the dashboard had current reports of only ${current} nodes`)
    const closedAgain = await measure()
    return [
      { what: 'site of 100: processor, no dashboard', unit: '%', values: [closed.cpuPercent] },
      {
        what: 'site of 100: processor, dashboard open',
        unit: '%',
        goal: { of: 'max', most: 5 },
        values: open.map((one) => one.cpuPercent),
      },
      {
        what: 'site of 100: requests, dashboard open',
        unit: '1/s',
        values: open.map((one) => one.requests / seconds),
      },
      {
        what: 'site of 100: requests before and after',
        unit: '',
        goal: { of: 'max', most: 0 },
        values: [closed.requests, closedAgain.requests],
      },
      {
        what: 'site of 100: until a new dashboard has all reports and events',
        unit: 's',
        values: [ms / 1_000],
      },
    ]
  } finally {
    rmSync(directory, { recursive: true })
  }
}
