// Proves the page of the bundled command in a real Chromium: with real agents behind it, and with a hundred simulated nodes.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { record } from '../../simulations/dashboard/record.ts'
import { fingerprint } from '../../src/client/admission.ts'
import { MusterClient } from '../../src/client/client.ts'
import { Board } from '../../src/dashboard/board.ts'
import { servePage } from '../../src/dashboard/server.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { accessibilityViolations, chromiumPath, launchBrowser } from '../support/browser.ts'
import { bundle, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

describe.skipIf(isSkipped || chromiumPath === undefined)(`the page, in Chromium${skipNote}`, () => {
  let browser: Browser
  let page: Page
  beforeAll(async () => void (browser = await launchBrowser()))
  afterAll(() => browser.close())
  beforeEach(async () => {
    page = await browser.newPage({ viewport: { width: 1_360, height: 900 }, reducedMotion: 'reduce' })
    page.setDefaultTimeout(180_000 * timeFactor)
  })
  afterEach(() => page.close())

  /** $MUSTER_TEST_PICTURES names a directory for a screenshot of each step. */
  const picture = async (name: string): Promise<void> => {
    const directory = process.env['MUSTER_TEST_PICTURES']
    if (directory !== undefined)
      writeFileSync(join(directory, `${name}.png`), await page.screenshot({ fullPage: true }))
  }
  const untilHeadline = async (name: RegExp, step: string): Promise<void> => {
    try {
      await page.getByRole('heading', { level: 1, name }).waitFor()
    } catch (cause) {
      throw new Error(`no headline ${name} in:\n${await page.locator('body').innerText()}`, { cause })
    } finally {
      await picture(step)
    }
  }
  const click = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click()

  it('sees a lab bootstrap, lose a server and heal, admits a machine, and survives a lost connection', () =>
    withLab({ name: 'dashboard', nodes: 3, admission: 'approve' }, async (lab) => {
      const command = spawn(process.execPath, [bundle, 'lab', 'dashboard', '--name', lab.name], {
        stdio: ['ignore', 'pipe', 'ignore'],
      })
      const exited = once(command, 'exit')
      try {
        const [link] = (await once(createInterface({ input: command.stdout }), 'line')) as [string]
        const streamed = await recordStream(page)
        await page.goto(link)
        await untilHeadline(/discovering|bootstrapping/, 'lab-1-bootstrap')
        await untilHeadline(/All 3 nodes are ready/, 'lab-2-ready')
        expect(await page.locator('.map .path.direct').count()).toBe(3)

        // The dashboard looks through h1, and has to move to another host.
        await click('Kill h1')
        await untilHeadline(/h1 is unreachable/, 'lab-3-lost')
        await page.locator('.map .path.broken').first().waitFor({ state: 'attached' })
        expect(await accessibilityViolations(page)).toEqual([])
        await click('Start h1')
        await untilHeadline(/All 3 nodes are ready/, 'lab-4-back')

        await click('Cut off h3')
        await untilHeadline(/h3 is unreachable/, 'lab-5-cut')
        await click('View from h3')
        await untilHeadline(/h3 cannot reach a quorum/, 'lab-6-other-side')
        await click('Heal')
        await untilHeadline(/All 3 nodes are ready/, 'lab-7-healed')

        await click('Add a host')
        await page.getByRole('button', { name: /^Admit/ }).waitFor()
        await picture('lab-8-pending')
        const { nodeId } = await new MusterClient({ socket: lab.socket('h4') }).status()
        await click(`Admit ${fingerprint(nodeId)}`)
        await untilHeadline(/All 4 nodes are ready/, 'lab-9-admitted')
        await page.getByRole('link', { name: 'Plans' }).click()
        await page.locator('.changes').getByText('h4').first().waitFor()
        await picture('lab-10-plans')

        command.kill('SIGSTOP')
        await untilHeadline(/State unknown/, 'lab-11-disconnected')
        command.kill('SIGCONT')
        await page.getByRole('link', { name: 'Events' }).click()
        await untilHeadline(/All 4 nodes are ready/, 'lab-12-events')

        const client = new MusterClient({ socket: lab.socket('h1') })
        const secrets = [
          await client.token(),
          readFileSync(operatorKeyOf(lab.state), 'utf8'),
          readFileSync(join(lab.hosts[0]!.root, 'var/lib/rancher/k3s/server/token'), 'utf8')
            .split(':')
            .at(-1)!,
        ].map((secret) => secret.trim().slice(-24))
        expect(streamed()).toContain(nodeId)
        expect(secrets.filter((secret) => streamed().includes(secret))).toEqual([])
        command.kill('SIGTERM')
        expect(await exited).toEqual([0, null])
      } finally {
        command.kill('SIGKILL')
      }
    }))

  it('keeps a hundred simulated nodes readable, on a desk, a tablet and a phone', async () => {
    const timeline = [{ at: '150s', power_cut: 'h42, h77' }]
    const { frames } = record(
      { name: 'large', machines: 100, bootstrap: { expect: 100 }, duration: '200s', timeline, expect: [] },
      1,
      1,
    )
    const board = new Board(['large'])
    board.updateSite('large', { view: frames[0]?.view ?? null })
    const finished = new AbortController()
    try {
      await page.goto(
        await new Promise((onLink) => void servePage({ board, port: 0, onLink }, finished.signal)),
      )
      for (const width of [1_360, 768, 390]) {
        await page.setViewportSize({ width, height: 900 })
        await untilHeadline(/h42 and h77 are unreachable/, `hundred-${width}`)
        await expect
          .poll(() => page.evaluate(unreadableLabels), { timeout: 20_000 * timeFactor })
          .toEqual({ labels: 100, unreadable: [] })
      }
      expect(await accessibilityViolations(page)).toEqual([])
    } finally {
      finished.abort()
    }
  })
})

/** Runs in the page: the names in the picture that are cut off, too small, outside of it, or covered by another. */
const unreadableLabels = `{
  const labels = [...document.querySelectorAll('.node b')]
  const frame = document.querySelector('.map').getBoundingClientRect()
  const boxes = labels.map((label) => label.getBoundingClientRect())
  const meet = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
  const isUnreadable = (label, index, _, box = boxes[index]) =>
    label.scrollWidth > label.clientWidth || box.height < 12 || box.right > frame.right || box.bottom > frame.bottom ||
    boxes.some((other) => meet(box, other))
  ;({ labels: labels.length, unreadable: labels.filter(isUnreadable).map((label) => label.textContent) })
}`

/** Returns a function that returns all that the page has read from its streams. */
async function recordStream(page: Page): Promise<() => string> {
  let text = ''
  await page.exposeFunction('onStreamed', (line: string) => void (text += line))
  await page.addInitScript(
    '{ const { parse } = JSON; JSON.parse = (line) => (window.onStreamed(line), parse(line)) }',
  )
  return () => text
}
