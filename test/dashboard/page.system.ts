// Proves the page in a real Chromium, with a fake agent or the simulator behind it.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { FakeSite, release } from '../cli/fake-site.ts'
import { accessibilityViolations, chromiumPath, launchBrowser } from '../support/browser.ts'
import { busy, eventFixture, factsFixture, siteFixture } from './fixture.ts'
import { patiently, Running, SiteRoutes } from './running.ts'

const skipNote = chromiumPath === undefined ? ' (SKIPPED: chromium is not installed)' : ''

describe.skipIf(chromiumPath === undefined)(`the page${skipNote}`, () => {
  let browser: Browser
  let page: Page
  let site: FakeSite
  let routes: SiteRoutes
  let surprises: string[]
  beforeAll(async () => void (browser = await launchBrowser()))
  afterAll(() => browser.close())
  beforeEach(async () => {
    site = new FakeSite()
    await site.listen()
    routes = new SiteRoutes(site.agent, factsFixture(busy(siteFixture(12, [4]))))
    page = await browser.newPage({ reducedMotion: 'reduce' })
    page.setDefaultTimeout(patiently.timeout)
    surprises = []
    page.on('pageerror', (error) => surprises.push(error.message))
    page.on('request', (sent) => new URL(sent.url()).hostname === '127.0.0.1' || surprises.push(sent.url()))
    page.on('console', (line) => /Content.Security|Trusted/.test(line.text()) && surprises.push(line.text()))
  })
  afterEach(async () => {
    await page.close()
    await site.agent.close()
  })

  const web = (...words: readonly string[]): Running =>
    new Running(['dashboard', '--web', '--socket', site.agent.socket, ...words])
  const untilHeadline = (name: string | RegExp): Promise<void> =>
    page.getByRole('heading', { level: 1, name }).waitFor()
  const goTo = async (name: string): Promise<void> => {
    await page.getByRole('link', { name, exact: true }).click()
    await page.locator('[aria-current]', { hasText: name }).waitFor()
  }
  const overflow = (): Promise<number> => page.evaluate('document.documentElement.scrollWidth - innerWidth')

  it('has no serious accessibility violation, fits a phone, and works by keyboard', async () => {
    await using running = web('--operator-key', site.key)
    await page.goto(await running.link())
    await page.getByText('edge-2 is back').waitFor()
    for (const tab of ['Nodes', 'Events', 'Plans', 'Backups', 'Overview']) {
      await goTo(tab)
      expect(await accessibilityViolations(page), tab).toEqual([])
    }
    expect(await page.evaluate('document.getAnimations().length')).toBe(0)
    await page.emulateMedia({ colorScheme: 'dark' })
    await page.setViewportSize({ width: 360, height: 740 })
    await page.locator('.map.grid').waitFor()
    expect([await accessibilityViolations(page), await overflow()]).toEqual([[], 0])
    await page.getByRole('button', { name: 'edge-4 worker Ready' }).focus()
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter')
    await page.getByRole('dialog', { name: 'edge-5' }).waitFor()
    expect(await accessibilityViolations(page)).toEqual([])
    await page.keyboard.press('Escape')
    await page.locator('.node:focus', { hasText: 'edge-5' }).waitFor()
    site.change({ image: release })
    await page.getByRole('button', { name: 'Pause' }).press('Enter')
    await page.getByText('The rollout is paused.').waitFor()
    expect([site.orders.length, surprises]).toEqual([1, []])
    const { site: before } = routes.facts
    routes.show({ ...before, pending: [], rollout: { ...before.rollout!, state: 'done' } })
    await page.getByRole('button', { name: /^Admit/ }).waitFor({ state: 'detached' })
    expect(await page.getByRole('button', { name: /Pause|Resume|Abort/ }).count()).toBe(0)
  })

  it('shows the texts of nodes as text, and has no actions without a key', async () => {
    const hostile = `<img src=x onerror=alert(1)></script>\`<i id=injected>\`${'W'.repeat(60)}`
    const { site: before } = routes.facts
    const nodes = before.nodes.map((node) => ({ ...node, name: hostile, zone: hostile, summary: hostile }))
    const pending = before.pending.map((one) => ({ ...one, hostname: hostile }))
    routes.facts = {
      ...factsFixture({ ...before, nodes, pending }),
      events: [eventFixture(1, hostile, hostile)],
    }
    await page.setViewportSize({ width: 360, height: 740 })
    await using running = web()
    await page.goto(await running.link())
    for (const tab of ['Events', 'Nodes', 'Overview']) {
      await goTo(tab)
      await page.locator('.card').getByText(hostile).first().waitFor()
      expect([await page.locator('main img, #injected').count(), await overflow()], tab).toEqual([0, 0])
    }
    expect([await page.locator('.button').count(), surprises]).toEqual([0, []])
  })

  it('shows nothing as ready without a connection, recovers, and asks for a new link after a restart', async () => {
    routes.show(siteFixture(3))
    await using running = web()
    const link = await running.link()
    await page.goto(link)
    await untilHeadline('All 3 nodes are ready')
    expect(page.url()).not.toContain('code')
    await page.reload()
    await untilHeadline('All 3 nodes are ready')
    routes.goDown()
    await page.getByRole('alert').getByText('Cannot reach').waitFor()
    expect(await page.locator('main .good').count()).toBe(0)
    routes.isDown = false
    await untilHeadline('All 3 nodes are ready')

    await running[Symbol.asyncDispose]()
    await page.getByText('Connection lost').waitFor()
    expect(await page.locator('.good').count()).toBe(0)
    await using again = web('--port', new URL(link).port)
    await page.getByText('needs a new link').waitFor()
    await page.goto(await again.link())
    await untilHeadline('All 3 nodes are ready')
  })

  it('moves through a simulated scenario with the slider', async () => {
    const file = join(site.agent.directory, 'scenario.yaml')
    const timeline = [{ at: '100s', power_cut: 'h3' }]
    writeFileSync(
      file,
      JSON.stringify({
        name: 'cut',
        machines: 3,
        bootstrap: { expect: 3 },
        duration: '140s',
        timeline,
        expect: ['never two clusters'],
      }),
    )
    await using running = new Running(['lab', 'dashboard', '--scenario', file])
    await page.goto(await running.link())
    await untilHeadline('discovering')
    await page.getByRole('slider').fill('90')
    await untilHeadline('All 3 nodes are ready')
    await page.getByRole('slider').press('End')
    await untilHeadline('h3 is unreachable')
    await page.getByText('1:40 power cut h3').waitFor()
    expect([await accessibilityViolations(page), surprises]).toEqual([[], []])
  })
})
