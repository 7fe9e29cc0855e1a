import axe from 'axe-core'
import { type Browser, chromium, type Page } from 'playwright-core'
import { findProgram } from './tools.ts'

/** Path of Chromium; undefined if it is not installed. */
export const chromiumPath: string | undefined = findProgram('chromium')

/** Starts a Chromium that makes no requests of its own. */
export function launchBrowser(program: string = chromiumPath ?? 'chromium'): Promise<Browser> {
  const quiet = [
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    '--no-first-run',
  ]
  return chromium.launch({
    executablePath: program,
    args: ['--disable-gpu', '--disable-quic', ...quiet],
  })
}

/** What axe finds serious or critical on a page, one line each. */
export async function accessibilityViolations(page: Page): Promise<readonly string[]> {
  await page.evaluate(axe.source)
  const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ resultTypes: ['violations'] })")
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => `${id}: ${nodes[0]?.html} ${nodes[0]?.failureSummary}`)
}
