import { labHome } from '../../src/lab/state.ts'
import type { Outages } from '../../test/lab/application/samples.ts'
import { createShopSite } from '../../test/lab/application/site.ts'
import { playStep, steps } from '../../test/lab/application/steps.ts'
import { reapAfterThisProcess } from '../../test/support/reaper.ts'
import type { Figure } from './figures.ts'

/** The steps whose titles start with these words, and the seconds for which the page and DNS may be down in each. */
const goals = { 'config apply': 5, 'image rollout': 5, 'power cut': 75 }

/** Measures for how long a client misses the shop of application.lab.ts. @param k3s a real k3s; default: as `--pods` */
export async function measureApplication(runs: number, k3s?: string): Promise<readonly Figure[]> {
  const measured: (Outages & { readonly kind: string })[] = []
  for (let run = 1; run <= runs; run++) {
    const name = 'bench-application'
    const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    const lab = await createShopSite(name, k3s)
    try {
      await playStep(lab, steps.bootstrap)
      for (const [title, step] of Object.entries(steps)) {
        const kind = Object.keys(goals).find((words) => title.startsWith(words))
        if (kind === undefined) continue
        process.stdout.write(`application ${run} of ${runs}: ${title}\n`)
        measured.push({ kind, ...(await playStep(lab, step)) })
      }
    } finally {
      await lab.down()
      dismiss()
    }
  }
  return Object.entries(goals).flatMap(([kind, most]): Figure[] => {
    const outages = measured.filter((one) => one.kind === kind)
    const goal = { of: 'max', most } as const
    return [
      { what: `${kind}: the page is down`, unit: 's', goal, values: outages.map(({ page }) => page) },
      { what: `${kind}: DNS is down`, unit: 's', goal, values: outages.map(({ dns }) => dns) },
      { what: `${kind}: writes fail`, unit: 's', values: outages.map(({ orders }) => orders) },
    ]
  })
}
