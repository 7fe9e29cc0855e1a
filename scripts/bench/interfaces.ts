import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Browser } from 'playwright-core'
import { MusterClient } from '../../src/client/client.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { succeed } from '../../test/lab/application/hello.ts'
import { launchBrowser } from '../../test/support/browser.ts'
import { compared, type Figure, repeated, secondsOf } from './figures.ts'
import { installHello, onSite } from './hello-site.ts'
import { addWorkloads } from './rest.ts'

/** Each command, with the call that does the same. */
const calls: Readonly<Record<string, (client: MusterClient) => Promise<unknown>>> = {
  status: (client) => client.status(),
  why: (client) => client.why(),
  events: (client) => client.events(),
  'get machines': (client) => client.machines(),
  'volume list': (client) => client.volumes(),
  'backup list': (client) => client.backups(),
}

/** What a user waits for through the CLI, the client and the dashboard, with 3 and with 30 volumes. */
export function measureInterfaces(runs: number, program: string, k3s?: string): Promise<readonly Figure[]> {
  return onSite({ nodes: 1, k3s }, async (lab) => {
    await installHello(lab)
    await using browser = await launchBrowser()
    const client = new MusterClient({ socket: lab.socket('h1') })
    const measure = async (from: number, to: number): Promise<Map<string, number[]>> => {
      const seconds = await secondsOf(() => addWorkloads(lab, from, to))
      const times = new Map([['new volumes are made and all are backed up', [seconds]]])
      const time = async (what: string, work: () => Promise<unknown>): Promise<unknown> =>
        times.set(what, await repeated(runs, () => secondsOf(work)))
      for (const [words, call] of Object.entries(calls)) {
        await time(`muster ${words}`, () => succeed(lab, `muster ${words}`))
        await time(`the client's ${words}`, () => call(client))
      }
      await time('the page shows all volumes', () => showVolume(lab, program, browser, `load-${to - 1}`))
      return times
    }
    const [small, large] = [await measure(0, 3), await measure(3, 30)]
    return [...large].flatMap(([what, values]) =>
      compared({ what: `${what}, 30 volumes`, unit: 's', values }, '3 volumes', small.get(what)!, 10),
    )
  })
}

/** Starts `dashboard --web`, and opens the tab that lists this volume. */
async function showVolume(lab: Lab, program: string, browser: Browser, claim: string): Promise<void> {
  const words = [program, 'dashboard', '--web', '--socket', lab.socket('h1')]
  using command = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'ignore'] })
  await using page = await browser.newPage()
  const [link] = (await once(createInterface({ input: command.stdout }), 'line')) as [string]
  await page.goto(link)
  await page.getByRole('link', { name: 'Backups', exact: true }).click()
  await page.getByRole('row', { name: claim }).waitFor()
}
