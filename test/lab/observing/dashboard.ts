import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { fingerprint } from '../../../src/client/admission.ts'
import { MusterClient } from '../../../src/client/client.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { admitHost, operatorKeyOf } from '../../../src/lab/operator.ts'
import { openPage, picture, untilHeadline } from '../../dashboard/open-page.ts'
import { accessibilityViolations } from '../../support/browser.ts'
import { bundle } from '../../support/site.ts'

/** The page of the bundled command sees a site bootstrap, lose a server and heal, admits h4, and survives a lost connection. */
export async function checkDashboard(lab: Lab): Promise<void> {
  const page = await openPage()
  await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
  const click = (name: string): Promise<void> => page.getByRole('button', { name, exact: true }).click()
  const command = spawn(process.execPath, [bundle, 'lab', 'dashboard', '--name', lab.name], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const exited = once(command, 'exit')
  try {
    const [link] = (await once(createInterface({ input: command.stdout }), 'line')) as [string]
    const streamed = await recordStream(page)
    await page.goto(link)
    await Promise.all(lab.hosts.map((host) => admitHost(lab.state, host)))
    await untilHeadline(page, /discovering|bootstrapping/, 'lab-bootstrap')
    await untilHeadline(page, /All 3 nodes are ready/, 'lab-ready')
    expect(await page.locator('.map .path.direct').count()).toBe(3)

    // The dashboard looks through h1, and has to move to another host.
    await click('Kill h1')
    await untilHeadline(page, /h1 is unreachable/, 'lab-lost')
    await page.locator('.map .path.broken').first().waitFor({ state: 'attached' })
    expect(await accessibilityViolations(page)).toEqual([])
    await click('Start h1')
    await untilHeadline(page, /All 3 nodes are ready/, 'lab-back')

    await click('Cut off h3')
    await untilHeadline(page, /h3 is unreachable/, 'lab-cut')
    await click('View from h3')
    await untilHeadline(page, /h3 cannot reach a quorum/, 'lab-other-side')
    await click('Heal')
    await untilHeadline(page, /All 3 nodes are ready/, 'lab-healed')

    await click('Add a host')
    await page.getByRole('button', { name: /^Admit/ }).waitFor()
    await picture(page, 'lab-pending')
    const { nodeId } = await new MusterClient({ socket: lab.socket('h4') }).status()
    await click(`Admit ${fingerprint(nodeId)}`)
    await untilHeadline(page, /All 4 nodes are ready/, 'lab-admitted')
    await page.getByRole('link', { name: 'Plans' }).click()
    await page.locator('.changes').getByText('h4').first().waitFor()
    await picture(page, 'lab-plans')

    command.kill('SIGSTOP')
    await untilHeadline(page, /State unknown/, 'lab-disconnected')
    command.kill('SIGCONT')
    await page.getByRole('link', { name: 'Events' }).click()
    await untilHeadline(page, /All 4 nodes are ready/, 'lab-events')

    const client = new MusterClient({ socket: lab.socket('h1') })
    const secrets = [
      await client.token(),
      readFileSync(operatorKeyOf(lab.state), 'utf8'),
      readFileSync(join(lab.hosts[0]!.root, 'var/lib/rancher/k3s/server/token'), 'utf8').split(':').at(-1)!,
    ].map((secret) => secret.trim().slice(-24))
    expect(streamed()).toContain(nodeId)
    expect(secrets.filter((secret) => streamed().includes(secret))).toEqual([])
    command.kill('SIGTERM')
    expect(await exited).toEqual([0, null])
  } finally {
    command.kill('SIGKILL')
  }
}

/** Returns a function that returns all that the page has read from its streams. */
async function recordStream(page: Page): Promise<() => string> {
  let text = ''
  await page.exposeFunction('onStreamed', (line: string) => void (text += line))
  await page.addInitScript(
    '{ const { parse } = JSON; JSON.parse = (line) => (window.onStreamed(line), parse(line)) }',
  )
  return () => text
}
