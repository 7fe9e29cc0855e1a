import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { onTestFinished } from 'vitest'
import { launchBrowser } from '../support/browser.ts'
import { timeFactor } from '../support/time-factor.ts'

/** An empty page in a Chromium that ends with the current test. */
export async function openPage(program?: string): Promise<Page> {
  const browser = await launchBrowser(program)
  onTestFinished(() => browser.close())
  const page = await browser.newPage({ viewport: { width: 1_360, height: 900 }, reducedMotion: 'reduce' })
  page.setDefaultTimeout(180_000 * timeFactor)
  return page
}

/** $MUSTER_TEST_PICTURES names a directory for a screenshot of each step. */
export async function picture(page: Page, name: string): Promise<void> {
  const directory = process.env['MUSTER_TEST_PICTURES']
  if (directory !== undefined)
    writeFileSync(join(directory, `${name}.png`), await page.screenshot({ fullPage: true }))
}

export async function untilHeadline(page: Page, name: RegExp, step: string): Promise<void> {
  try {
    await page.getByRole('heading', { level: 1, name }).waitFor()
  } catch (cause) {
    throw new Error(`no headline ${name} in:\n${await page.locator('body').innerText()}`, { cause })
  } finally {
    await picture(page, step)
  }
}
