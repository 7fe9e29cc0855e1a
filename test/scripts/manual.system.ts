// Proves that the built manual has no broken link, and that Chromium can read and search it without a server.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { buildManual, checkLinks } from '../../scripts/manual/site.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { launchBrowser } from '../support/browser.ts'
import { timeFactor } from '../support/time-factor.ts'

const site = mkdtempSync(join(tmpdir(), 'muster-manual-'))
const timeoutMs = 90_000 * timeFactor
beforeAll(() => buildManual(site), timeoutMs)
afterAll(() => rmSync(site, { recursive: true }))

it('has no broken link', () => expect(checkLinks(site)).resolves.toBeUndefined(), timeoutMs)

it.each(['lost.html', '#lost'])('would notice a link to %s', async (target) => {
  using other = scratchDirectory(`${site}-`)
  writeFileSync(join(other.path, 'index.html'), `<a href="${target}">there</a>`)
  await expect(checkLinks(other.path)).rejects.toThrow(target)
})

it(
  'leads from a search to the guide, and shows its tables whole, on a phone and a desktop',
  async () => {
    await using browser = await launchBrowser()
    const page = await browser.newPage({ viewport: { width: 390, height: 800 }, offline: true })
    page.setDefaultTimeout(timeoutMs)
    await page.goto(`file://${site}/index.html`)
    await page.getByRole('button', { name: /search/i }).click()
    for (const [query, first] of [
      ['install', /» Install a cluster$/],
      ['yesterday’s data', /» Get yesterday's data back$/],
      ['SITE_NOT_FOUND', /» ERR_SITE_NOT_FOUND$/],
      ['replace dead machine', /» Replace a dead machine$/],
    ] as const) {
      await page.getByRole('searchbox').fill(query)
      await page.getByRole('searchbox').press('End')
      await page.getByText(`for '${query}'`).waitFor()
      expect((await page.locator('#mdbook-searchresults a').allTextContents())[0], query).toMatch(first)
    }
    await page.locator('#mdbook-searchresults a').first().click()
    await page.waitForURL(/guides\/nodes\.html/)
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390)

    const hiddenPixels = `Math.max(...[...document.querySelectorAll('.table-wrapper')].map((box) => box.scrollWidth - box.clientWidth))`
    for (const width of [390, 1280]) {
      await page.setViewportSize({ width, height: 800 })
      await page.goto(`file://${site}/docs/reference/configuration.html`)
      expect(await page.evaluate(hiddenPixels), `at ${width} pixels`).toBe(0)
    }
  },
  timeoutMs,
)
