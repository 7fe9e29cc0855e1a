// Makes the pictures of docs/guides/dashboard.md from a simulated run: `node scripts/dashboard-pictures.ts`. It needs Chromium, and
// looks best with the font Inter.
import { fileURLToPath } from 'node:url'
import { record } from '../simulations/dashboard/record.ts'
import { Board } from '../src/dashboard/board.ts'
import { servePage } from '../src/dashboard/server.ts'
import { screenOf, type Style } from '../src/site-view/screen.ts'
import { launchBrowser } from '../test/support/browser.ts'

const pathOf = (name: string): string =>
  fileURLToPath(new URL(`../docs/pictures/${name}.png`, import.meta.url))

const timeline = [{ at: '2m', power_cut: 'h3' }]
const scenario = {
  name: 'workshop',
  machines: 7,
  bootstrap: { expect: 7 },
  workers: 'h4, h5, h6, h7',
  duration: '3m',
  timeline,
  expect: [],
}
const board = new Board([scenario.name])
board.updateSite(scenario.name, { view: record(scenario, 1, 1).frames[0]?.view ?? null })

const colours: Readonly<Record<Style, string>> = {
  plain: '#d4d6dc',
  strong: '#fff;font-weight:bold',
  faint: '#868a96',
  unknown: '#868a96',
  good: '#62d6a3',
  busy: '#6cc7d9',
  warn: '#f2bd6b',
  bad: '#ff8585',
}
const terminal = screenOf(
  board.sites,
  { site: undefined, page: 'Overview', offset: 0 },
  { columns: 80, rows: 25 },
)
  .lines.map((line) =>
    line
      .map(
        ([text, style]) =>
          `<span style="color:${colours[style]}">${text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')}</span>`,
      )
      .join(''),
  )
  .join('\n')

const finished = new AbortController()
const browser = await launchBrowser()
try {
  const page = await browser.newPage({ viewport: { width: 1_180, height: 900 }, reducedMotion: 'reduce' })
  await page.goto(
    await new Promise(
      (onLink, fail) => void servePage({ board, port: 0, onLink }, finished.signal).catch(fail),
    ),
  )
  await page.locator('.node.bad').waitFor()
  await page.screenshot({ path: pathOf('dashboard'), fullPage: true })
  await page.goto('about:blank')
  await page.setContent(
    `<pre style="width:max-content;padding:16px;background:#16171b;font:13px/18px monospace">${terminal}</pre>`,
  )
  await page.locator('pre').screenshot({ path: pathOf('dashboard-terminal') })
} finally {
  finished.abort()
  await browser.close()
}
