import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import type { Background } from '../../../src/lab/background.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { hostOf } from '../../../src/lab/state.ts'
import { openPage, picture, untilHeadline } from '../../dashboard/open-page.ts'
import { chromiumPath } from '../../support/browser.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { cutPower } from './faults.ts'

/** The page of a site folder outlives the node that it watches through, and then the whole site. */
export async function checkFolderDashboard(lab: Lab, laptop: string, command: Background): Promise<void> {
  const browser = join(lab.state.directory, 'chromium')
  const enter = `nsenter --target ${hostOf(lab.state, laptop).init.pid} --net`
  writeFileSync(browser, `#!/bin/sh\nexec ${enter} ${chromiumPath} "$@"\n`, { mode: 0o755 })
  const page = await openPage(browser)
  await page.goto(/http:\S+/.exec(await command.printed(/http:\S+\n/))![0])
  await untilHeadline(page, /All 4 nodes are ready/, 'folder-ready')
  const viewpoint = async (): Promise<string> =>
    /seen from (h\d)/.exec(await page.locator('.verdict').innerText())![1]!
  const live = page.locator('.top').getByText('Live')

  const first = await viewpoint()
  await cutPower(lab, first)
  await live.waitFor({ state: 'detached', timeout: 10_000 * timeFactor })
  await picture(page, 'folder-outdated')
  await untilHeadline(page, new RegExp(`${first} is unreachable`), 'folder-lost')
  await live.waitFor()
  expect(await viewpoint()).not.toBe(first)
  // The stream has sent this event when the first node noticed.
  await page
    .getByText(new RegExp(`h\\d,? .*h\\d.* lost contact with ${first}`))
    .last()
    .waitFor()
  await page.getByRole('button', { name: new RegExp(`^${first} `) }).click()
  await page.getByRole('dialog').getByText('Check that it is powered on').waitFor({ state: 'attached' })
  await picture(page, 'folder-dialog')
  await page.goBack()
  await page.getByRole('dialog').waitFor({ state: 'detached' })

  const nodes = lab.hosts.map(({ name }) => name).filter((name) => name !== laptop)
  await Promise.all(nodes.filter((name) => name !== first).map((name) => cutPower(lab, name)))
  await untilHeadline(page, /State unknown/, 'folder-dark')
  await page.getByText(/last update [1-9]\ds ago/).waitFor()
  await page.reload()
  expect(await page.locator('.verdict').innerText()).toMatch(/last update (\d\ds|\dm) ago/)
  expect(await page.locator('.good').count()).toBe(0)
  await Promise.all(nodes.map((name) => lab.start(name)))
  await untilHeadline(page, /All 4 nodes are ready/, 'folder-back')
}
