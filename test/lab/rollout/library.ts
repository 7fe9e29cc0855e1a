// Proves the example of docs/reference/api.md with real agents: a program without a terminal lists the nodes, admits one, and rolls
// out an image.
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { callRoute } from '../../../src/api/call.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { until, withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { isReady } from '../support/kubernetes.ts'
import { imageIn, versionOn } from '../support/rollout.ts'

/** Writes the page's program into a project in which `muster` is this source tree. Returns its path. */
function writeProgram(directory: string): string {
  const page = readFileSync(new URL('../../../docs/reference/api.md', import.meta.url), 'utf8')
  const library = join(directory, 'node_modules/muster')
  mkdirSync(library, { recursive: true })
  writeFileSync(join(library, 'package.json'), JSON.stringify({ type: 'module', exports: './index.js' }))
  writeFileSync(
    join(library, 'index.js'),
    `export * from '${new URL('../../../src/index.ts', import.meta.url).href}'`,
  )
  const path = join(directory, 'operate.mjs')
  writeFileSync(path, /^```js\n([^]*?)^```/m.exec(page)![1]!)
  return path
}

export async function checkLibrary(directory: string): Promise<void> {
  const options = { name: 'client', nodes: 1, admission: 'approve', image: imageIn(directory, '1') } as const
  await withLab(options, async (lab) => {
    await until(lab, 'h1 is ready', 120, (said) => said.size === 1 && [...said.values()].every(isReady))
    await lab.add()
    await until(lab, 'h2 is pending', 60, (said) => said.get('h2')?.waiting[0]?.for === 'admission')
    const { self } = await callRoute(lab.socket('h2'), 'GET /v1/access')

    const words = [lab.socket('h1'), operatorKeyOf(lab.state), self.fingerprint, imageIn(directory, '2')]
    const { stdout } = await promisify(execFile)(process.execPath, [writeProgram(directory), ...words], {
      timeout: 180_000 * timeFactor,
    })

    const [listed, ...upgraded] = stdout.trim().split('\n')
    expect(listed).toBe('h1 control-plane alive')
    expect(upgraded.toSorted()).toEqual(['h1 2 done', 'h2 2 done'])
    expect([versionOn(lab, 'h1'), versionOn(lab, 'h2')]).toEqual(['2', '2'])
  })
}
