// Proves that the README's `npm run lab` forms a cluster, that each command that it prints works after those above it,
// and that the cluster is as healthy after them as before. An exhaustive run adds the lab's pods, and an ordinary user.
import { describe, expect, it, onTestFinished } from 'vitest'
import { clearLab } from '../../src/lab/down.ts'
import { openLab } from '../../src/lab/lab.ts'
import { run } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { isExhaustive } from '../support/sample.ts'
import { realK3s } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { doubleWithPods, checkPodOfReadme } from './readme/pods.ts'
import { checkWithoutRoot } from './readme/rootless.ts'
import { settled } from './support/disasters.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const name = 'readme'

async function succeed(line: string): Promise<string> {
  const { code, stdout, stderr } = await run(['sh', '-c', line], { timeoutMs: 400_000 * timeFactor })
  expect(code, `${line}\n${stdout}${stderr}`).toBe(0)
  return stderr
}

it.skipIf(isSkipped)(
  `npm run lab forms a cluster, and each command that it prints works${skipNote}`,
  async () => {
    const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
    onTestFinished(() => clearLab(name).then(dismiss))
    const k3s = realK3s === undefined ? '' : ` --k3s ${realK3s}`
    const printed = await succeed(`npm run lab -- --name ${name} --timeout ${300 * timeFactor}${k3s}`)
    const commands = printed.split('Try next:\n')[1]?.match(/npm run .*/g) ?? []
    expect(commands.length).toBeGreaterThan(6)
    expect(commands.some((line) => line.includes('kubectl get nodes'))).toBe(realK3s !== undefined)
    // The dashboard serves its page until Ctrl-C.
    const [dashboard, down] = commands.slice(-2)
    expect(dashboard).toBe(`npm run -s muster -- lab dashboard --name ${name}`)
    for (const command of commands.slice(0, -2)) await succeed(command)
    await settled(openLab(name), ['h1', 'h2', 'h3', 'h4', 'h5'], 3)
    await succeed(down!)
    expect(labHome.names()).not.toContain(name)
  },
)

if (isExhaustive) {
  it('three hosts of an ordinary user become one cluster', () => checkWithoutRoot())
  it('the commands of the README lead to a running pod', () => checkPodOfReadme())
  describe('a server and a worker with pods', () => {
    doubleWithPods()
  })
}
