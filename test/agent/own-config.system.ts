// Proves that a real agent which cannot start with the configuration of an order goes on with the former one at once, in the
// same process: nobody has to start it again.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { callAgent } from '../../src/api/call.ts'
import { newNetwork } from '../../src/client/operator.ts'
import type { SiteConfigResource } from '../../src/api/resources.ts'
import { openOwnConfig } from '../../src/agent/own-config.ts'
import { configRelease } from '../../src/os/site-config/config-release.ts'
import { networkOf } from '../../src/os/site-config/later-token.ts'
import { canNetns, createNetLab } from '../support/netns.ts'
import { timeFactor } from '../support/time-factor.ts'

const main = join(import.meta.dirname, '../../src/cli/main.ts')
const { token } = newNetwork({ name: 'test' })
const textOf = (port: number): string =>
  `muster: {token: ${token}, admission: open, bootstrap: {single: true, delay: 10s}, listen: {port: ${port}}, k3s: {enabled: false}}\n`
const listener = `require('node:net').createServer().listen(4720, '::', () => console.log('{}'))`

it('knows the token that a rollout brought, and that of the replaced file if it is of the same network', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-own-config-'))
  try {
    mkdirSync(join(root, 'etc/muster'), { recursive: true })
    writeFileSync(join(root, 'etc/muster/site.yaml'), textOf(4710), { mode: 0o600 })
    const { site } = await openOwnConfig({ configFiles: [], root })
    expect(await site.previousToken(networkOf(token)!)).toBeUndefined()
    expect(await site.rolledOutToken()).toBeUndefined()
    const { release, chunks } = configRelease(`${textOf(4710)}# changed\n`, 'today')
    await site.prepare(release, chunks.get(release.id)!)
    expect(await site.previousToken(networkOf(token)!)).toMatchObject({ name: 'test' })
    expect(await site.previousToken('0'.repeat(64))).toBeUndefined()
    expect(await site.rolledOutToken()).toMatchObject({ name: 'test' })
    writeFileSync(join(root, 'etc/muster/site.yaml'), `${textOf(4710)}# edited on this machine\n`)
    expect(await site.rolledOutToken()).toBeUndefined()
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
})

describe.skipIf(!canNetns)('an agent (skipped without root and network namespaces)', () => {
  it(
    'that cannot start with an ordered configuration goes back by itself, and ends although a controller hangs',
    async () => {
      const root = mkdtempSync(join(tmpdir(), 'muster-own-config-'))
      const lab = await createNetLab('muster-own', [{ ipv4: '10.9.0.1/24' }])
      try {
        mkdirSync(join(root, 'etc/muster'), { recursive: true })
        writeFileSync(join(root, 'etc/muster/site.yaml'), textOf(4710), { mode: 0o600 })
        const { site } = await openOwnConfig({ configFiles: [], root })
        const { release, chunks } = configRelease(textOf(4720), 'today')
        await site.prepare(release, chunks.get(release.id)!)
        await site.tryNext('', null)
        // Reading it blocks a thread forever, as a dead disk does.
        execFileSync('mkfifo', [join(root, 'etc/hosts')])
        const other = lab.host(0).spawn(process.execPath, ['-e', listener])
        await other.until('its port', (line) => line as object)
        const agent = lab.host(0).node(main, 'agent', '--root', root, '--services', 'process')
        const socket = join(root, 'run/muster/agent.sock')
        const patience = { timeout: 60_000 * timeFactor }
        await expect
          .poll(() => site.look(release), patience)
          .toMatchObject({
            state: 'refused',
            detail: expect.stringContaining('4720') as string,
          })
        const ask = (): Promise<unknown> => callAgent<SiteConfigResource>(socket, 'GET', '/v1/site-config')
        await expect.poll(() => ask().catch(() => undefined), patience).toMatchObject({ text: textOf(4710) })
        expect(agent.child.exitCode).toBeNull()
        agent.child.kill()
        expect(await once(agent.child, 'exit')).toEqual([null, 'SIGTERM'])
      } finally {
        await lab.close()
        rmSync(root, { recursive: true, force: true })
      }
    },
    90_000 * timeFactor,
  )
})
