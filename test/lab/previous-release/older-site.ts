import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { callRoute } from '../../../src/api/call.ts'
import { levelMax } from '../../../src/core/model/level.ts'
import { operatorKeyOf } from '../../../src/lab/operator.ts'
import { clustersOf, until, withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { expectSecrets, settled, writeSecret } from '../support/disasters.ts'
import { order } from '../support/gater.ts'
import { previousRelease, releasedProgram } from '../support/release.ts'
import { eitherRelease, install } from './installed.ts'

/**
 * What 0.2.0 has decided holds after two upgrades: its voucher and its ban. It ignored `p2p.network_id`, so a
 * new machine with that id must still find the site.
 */
export async function checkOlderSite(): Promise<void> {
  const options = { name: 'older', nodes: 3, expect: 1, controlPlane: 1, admission: 'voucher' } as const
  await withLab({ ...options, startAgents: false, program: eitherRelease }, async (lab) => {
    const oldest = async (...words: readonly string[]): Promise<void> => {
      const command = [
        process.execPath,
        releasedProgram('0.2.0'),
        ...words,
        '--key',
        operatorKeyOf(lab.state),
      ]
      expect(await lab.exec('h1', command)).toMatchObject({ code: 0 })
    }
    const token = async (): Promise<string> =>
      (await callRoute(lab.socket('h1'), 'GET /v1/token', undefined)).token
    for (const { root } of lab.hosts)
      appendFileSync(join(root, 'etc/muster/config.yaml'), 'p2p: {network_id: shop}\n')
    for (const host of ['h1', 'h2']) install(lab, host, '0.2.0')
    await lab.start('h1')
    await settled(lab, ['h1'], 1)
    await lab.start('h2')
    await settled(lab, ['h1', 'h2'], 1)
    await writeSecret(lab, 'first')
    await oldest('ban', 'h2')
    await lab.cutPower('h2')

    for (const [release, level] of [
      [previousRelease, levelMax - 1],
      ['this code', levelMax],
    ] as const) {
      install(lab, 'h1', release)
      await lab.restart('h1')
      await until(lab, `level ${level}`, 90, (said) => said.get('h1')?.plan?.level === level)
    }
    await lab.start('h3')
    expect(clustersOf(await settled(lab, ['h1', 'h3'], 1)).size).toBe(1)
    await expectSecrets(lab, ['first'])
    expect(await callRoute(lab.socket('h1'), 'GET /v1/access', undefined)).toMatchObject({
      admission: 'voucher',
      vouchers: [{ used: 3 }],
      banned: [{ name: 'h2' }],
    })
    const rotated = (await order(lab, 'h3', ['token', 'rotate'])).trim()
    await expect.poll(token, { timeout: 30_000 * timeFactor }).toBe(rotated)
  })
}
