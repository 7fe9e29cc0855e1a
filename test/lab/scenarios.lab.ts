// Proves that scenario files of the simulator hold with real agents too: runs the command that people use, first in
// the simulator, then in real time, and checks its verdict.
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { scenarioLab } from '../../simulations/scenarios/lab.ts'
import { run } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const command = fileURLToPath(new URL('../../simulations/scenarios/main.ts', import.meta.url))

it.skipIf(isSkipped).each([
  // What asks most of the network: nobody founds while one of three is cut off.
  ['partition.yaml', 'in the simulator', ['--seeds', '5']],
  ['partition.yaml', 'with real agents', ['--lab', '--stretch', '2']],
  // Every other event that a lab can carry out. With real agents, departures.lab.ts and main-job.lab.ts play them.
  ['changes-and-outages.yaml', 'in the simulator', ['--seeds', '5']],
])(`%s holds %s${skipNote}`, async (name, _, flags) => {
  const file = fileURLToPath(new URL(`fixtures/${name}`, import.meta.url))
  const dismiss = reapAfterThisProcess(labHome.directoryOf(scenarioLab))
  const ran = await run([process.execPath, command, ...flags, file], { timeoutMs: 600_000 * timeFactor })
  dismiss()
  // The exit code is 0 only where all expectations hold; which one did not is in the text.
  expect(ran.code, ran.stdout + ran.stderr).toBe(0)
  expect(ran.stdout).toContain(': passed')
})
