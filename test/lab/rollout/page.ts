import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { callAgent } from '../../../src/api/call.ts'
import type { RolloutResource } from '../../../src/api/resources.ts'
import { socketOf } from '../../../src/lab/hosts.ts'
import { writeLabImage } from '../../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { type Finished, run } from '../../../src/lab/run.ts'
import { commandsOfPage } from '../../support/page-commands.ts'
import { bundle } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { settled } from '../support/disasters.ts'

/** Without those that build a real image, and those that need a registry: steps/channel.ts has these. */
const commands = commandsOfPage(
  'docs/guides/without-a-folder.md',
  'Roll out an image from outside the folder',
).filter((words) => words[0] === 'rollout' && !/--source|oci:/.test(words.join(' ')))

/** Somebody who runs the manual's commands, in their order, brings three servers to the image 0.3.0. */
export async function upgradeByManual(lab: Lab): Promise<void> {
  const { directory } = lab.state
  const socket = socketOf(lab.hosts[0]!)
  const environment = { ...process.env, MUSTER_SOCKET: socket, MUSTER_HOST: undefined }
  const muster = (words: readonly string[]): Promise<Finished> =>
    run(['env', '-C', directory, process.execPath, bundle, ...words], {
      environment,
      timeoutMs: 900_000 * timeFactor,
    })
  const well = async (words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await muster(words)
    // The machine that is asked restarts as well, and does not answer meanwhile.
    if (code === 3 && stderr.includes('ERR_AGENT_UNREACHABLE')) return well(words)
    expect(code, `muster ${words.join(' ')}\n${stdout}${stderr}`).toBe(0)
    return stdout
  }
  const rollout = (): Promise<RolloutResource> => callAgent<RolloutResource>(socket, 'GET', '/v1/rollout')
  copyFileSync(operatorKeyOf(lab.state), join(directory, 'muster-operator.key'))
  writeLabImage(join(directory, '.cache/image/image'), { version: '0.3.0', faults: {} })
  await settled(lab, ['h1', 'h2', 'h3'], 3)

  const [preview = [], order = [], watch = [], pause = [], resume = [], abort = [], ...others] = commands
  expect(others).toEqual([])
  expect(await well(preview)).toContain('These nodes can run image')
  const ordered = well(order)
  await vi.waitFor(async () => expect((await rollout()).state).toBe('going'), 300_000 * timeFactor)
  expect(await well(pause)).toContain('is paused')
  expect(await well(resume)).toContain('up to 2 workers at a time')
  expect(await well(watch)).toContain('All nodes run image 0.3.0.')
  expect(await ordered).toContain('All nodes run image 0.3.0.')
  await well(abort)
  const { items } = await rollout()
  expect(items.map(({ system }) => system?.version)).toEqual(items.map(() => '0.3.0'))
}
