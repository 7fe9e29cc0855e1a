// Proves that a request to a local server never throws because of the incomplete files that a starting k3s may leave,
// and that polls share a connection without hiding what has changed.
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { makeAuthority } from '../../../src/adapters/k3s/authority.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { askLocal } from '../../../src/adapters/k3s/local-https.ts'

it('has no answer while certificate and key do not belong together, or are half written', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-local-https-'))
  try {
    const layout = layoutUnder(root)
    await makeAuthority(layout, 1, new Date())
    const read = (name: string): string => readFileSync(join(layout.tls, name), 'utf8')
    const question = { url: 'https://127.0.0.1:9', cert: read('client-ca.crt'), ca: read('server-ca.crt') }
    await expect(askLocal({ ...question, key: read('server-ca.key') })).resolves.toBeUndefined()
    await expect(askLocal({ ...question, key: read('client-ca.key').slice(0, 80) })).resolves.toBeUndefined()
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
})

it('polls over one connection, until it breaks or is a minute old', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-local-https-'))
  const layout = layoutUnder(root)
  await makeAuthority(layout, 1, new Date())
  const read = (name: string): string => readFileSync(join(layout.tls, name), 'utf8')
  let [connections, resets] = [0, 0]
  const server = createServer(
    { cert: read('server-ca.crt'), key: read('server-ca.key'), keepAliveTimeout: 90_000 },
    ({ socket }, response) => (resets-- > 0 ? socket.destroy() : response.end(`${connections}`)),
  ).on('connection', () => connections++)
  onTestFinished(() => {
    vi.restoreAllMocks()
    server.close()
    rmSync(root, { recursive: true })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const poll = async (more = {}) => (await askLocal({ url, isPoll: true, ...more }))?.body

  expect([await poll(), await poll(), await poll({ isPoll: false })]).toEqual(['1', '1', '2'])
  expect(await poll({ ca: read('client-ca.crt'), isAnyName: true })).toBeUndefined()
  resets = 1
  expect([await poll(), await poll()]).toEqual(['4', '5'])
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 60_000)
  expect([await poll(), await poll()]).toEqual(['5', '6'])
  server.close()
  expect(await poll()).toBeUndefined()
})
