// Proves that somebody who runs the commands that `lab up` prints, in their order, sees each of them work, and that the
// cluster is as healthy after them as before.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { expect, it } from 'vitest'
import { openLab } from '../../src/lab/lab.ts'
import { run } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { bundle, realK3s, until } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const name = 'next-steps'

it.skipIf(isSkipped)(`each printed command works after those above it${skipNote}`, async () => {
  const dismiss = reapAfterThisProcess(labHome.directoryOf(name))
  const directory = mkdtempSync(join(tmpdir(), 'muster-path-'))
  writeFileSync(join(directory, 'muster'), `#!/bin/sh\nexec "${process.execPath}" "${bundle}" "$@"\n`, {
    mode: 0o755,
  })
  const environment = {
    ...process.env,
    // `npm run` would have the commands spelled for a checkout.
    npm_lifecycle_event: undefined,
    PATH: `${directory}${delimiter}${process.env['PATH']}`,
  }
  const shell = (line: string): ReturnType<typeof run> =>
    run(['sh', '-c', line], { environment, timeoutMs: 400_000 * timeFactor })
  try {
    const k3s = realK3s === undefined ? '' : ` --k3s ${realK3s}`
    const up = await shell(`muster lab up --name ${name} --nodes 3 --timeout ${300 * timeFactor}${k3s}`)
    expect(up.code, up.stderr).toBe(0)
    const steps = up.stderr.split('Try next:\n')[1]?.trimEnd().split('\n') ?? []
    const commands = steps.map((line) => line.slice(line.indexOf(' muster ') + 1))
    expect(commands.length).toBeGreaterThan(6)
    expect(commands.some((line) => line.includes('kubectl get nodes'))).toBe(realK3s !== undefined)
    expect(commands.at(-1)).toBe(`muster lab down --name ${name}`)
    // This one serves its page until Ctrl-C.
    expect(commands.at(-2)).toBe(`muster lab dashboard --name ${name}`)
    for (const command of commands.slice(0, -2)) {
      const { code, stdout, stderr } = await shell(command)
      expect(code, `${command}\n${stdout}${stderr}`).toBe(0)
    }
    await until(openLab(name), 'three servers are ready, as before', 120, (said) => {
      const isWell = ({ assignment, conditions }: NonNullable<ReturnType<typeof said.get>>): boolean =>
        assignment?.role === 'control-plane' &&
        conditions.some(({ type, status }) => type === 'K3sReady' && status === 'true')
      return said.size === 3 && [...said.values()].every(isWell)
    })
    expect(await shell(commands.at(-1) ?? '')).toMatchObject({ code: 0 })
    expect(labHome.names()).not.toContain(name)
  } finally {
    if (labHome.names().includes(name)) await openLab(name).down()
    rmSync(directory, { recursive: true })
    dismiss()
  }
})
