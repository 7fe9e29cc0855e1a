import { expect } from 'vitest'
import { record } from '../../../simulations/dashboard/record.ts'
import { Board } from '../../../src/dashboard/board.ts'
import { servePage } from '../../../src/dashboard/server.ts'
import { openPage, untilHeadline } from '../../dashboard/open-page.ts'
import { accessibilityViolations } from '../../support/browser.ts'
import { timeFactor } from '../../support/time-factor.ts'

/** The page in a real Chromium, with a hundred simulated nodes behind it, on a desk, a tablet and a phone. */
export async function checkLargeDashboard(): Promise<void> {
  const page = await openPage()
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
      await untilHeadline(page, /h42 and h77 are unreachable/, `hundred-${width}`)
      await expect
        .poll(() => page.evaluate(unreadableLabels), { timeout: 20_000 * timeFactor })
        .toEqual({ labels: 100, unreadable: [] })
    }
    expect(await accessibilityViolations(page)).toEqual([])
  } finally {
    finished.abort()
  }
}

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
