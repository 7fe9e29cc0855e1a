// Proves that only an operator's fresh signature opens a window, and what new machines are given in it.
import { afterEach, expect, it, vi } from 'vitest'
import { createCrypto } from '../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../src/adapters/crypto/identity.ts'
import { Netboot } from '../../src/agent/features/netboot/window.ts'
import { newNetwork, newOperatorKey } from '../../src/client/operator.ts'
import { signRequest, tokenOf } from '../../src/components/keys.ts'
import type { BootJob } from '../../src/components/netboot.ts'
import { configForNewMachine, readConfig } from '../../src/config/index.ts'
import { realTime } from '../../src/system/time.ts'
import { runControllers } from '../support/controllers.ts'

const { token, operatorKey } = newNetwork({ name: 'shop' })
const terms = { machines: 2, seconds: 60, macs: [] }
afterEach(() => vi.useRealTimers())

function node(more = '') {
  vi.useFakeTimers()
  const jobs: BootJob[] = []
  const members = [{ liveness: 'alive', record: { endpoints: ['/ip4/192.0.2.8/tcp/4710'] } }]
  const view = {
    networkId: 'a'.repeat(64),
    self: 'self',
    chain: {},
    own: { specKeys: {} },
    secrets: [] as string[],
    membership: { members },
  }
  const netboot = new Netboot({
    now: () => realTime.now(),
    signal: new AbortController().signal,
    view: () => view as never,
    token: tokenOf(token),
    crypto: createCrypto({ identity: identityFromSeed(generateSeed()) }),
    siteFile: async () => `muster:\n  token: ${token}\n${more}`,
    logger: { info: () => undefined } as never,
    start: async (job) => {
      jobs.push(job)
      const { promise: ended, resolve: stop } = Promise.withResolvers<string>()
      return { serving: {} as never, ended, stop }
    },
  })
  runControllers([netboot])
  const request = (key = operatorKey, changes = {}) => {
    const { networkId, nodeId, nonce } = netboot.status()
    const { signer, signature } = signRequest(
      key.privateKeyText,
      { networkId, nodeId, nonce, terms, ...changes },
      'muster/netboot/1',
    )
    return { terms, interface: '', voucher: '', signer, signature: Buffer.from(signature).toString('hex') }
  }
  return { netboot, request, jobs, view }
}

it('opens once for each signature of an operator, on the node and the terms that it names', async () => {
  const { netboot, request, jobs } = node('  zone: shop\n')
  const refused = { code: 'ERR_ORDER_REFUSED' }
  for (const wrong of [
    request(newOperatorKey()),
    request(operatorKey, { nodeId: 'other' }),
    { ...request(), terms: { ...terms, machines: 3 } },
  ])
    await expect(netboot.open(wrong)).rejects.toMatchObject(refused)
  const right = request()
  const [, closed] = await Promise.all([netboot.open(right), netboot.close('enough')])
  expect(closed.window?.closed).toBe('enough')
  await expect(netboot.open(right)).rejects.toMatchObject(refused)
  expect(jobs).toMatchObject([
    { terms, barred: ['192.0.2.8'], config: expect.stringContaining('auto: true') },
  ])
})

it('closes when the token is rotated, and serves the new one in the next window', async () => {
  const { netboot, request, jobs, view } = node()
  await netboot.open(request())
  await vi.advanceTimersByTimeAsync(10_000)
  expect(netboot.status().window).toMatchObject({ closed: '', secondsLeft: 50 })
  view.secrets = ['7'.repeat(64)]
  await vi.advanceTimersByTimeAsync(2_000)
  expect(netboot.status().window?.closed).toBe('the token has changed')
  await netboot.open(request())
  expect(jobs.map(({ config }) => config.includes(token))).toEqual([true, false])
})

it("does not give a node's own address to every new machine", async () => {
  const { netboot, request } = node('  k3s: {external_ip: 192.0.2.7}\n')
  await expect(netboot.open(request())).rejects.toThrow('has an address in muster.k3s.external_ip')
})

it('changes only token, voucher and installation in the site file', () => {
  const rest =
    '#cloud-config\nwrite_files:\n  - path: /a # why\n    permissions: 0644\n    content: |\n      1e3\nssh_pwauth: no\nname: "007"\n'
  const change = (text: string, voucher = '') =>
    configForNewMachine(rest + text, { token: 'new', voucher, isJoining: false }).replace(rest, '')
  expect(change('muster:\n  token_file: /t\ninstall:\n  source: oci:a/b\n', 'v')).toBe(
    'muster:\n  token: new\n  voucher: v\ninstall:\n  auto: true\n',
  )
  expect(change('p2p:\n  network_token: old\ninstall:\n')).toBe(
    'p2p:\n  network_token: new\ninstall:\n  auto: true\n',
  )
  const ready = 'muster:   {token: new}\ninstall:   {auto: true}\n'
  expect(change(ready)).toBe(ready)
})

it.each(['muster: {bootstrap: {expect: 1}}', 'p2p: {network_token: old}'])(
  'keeps a joining machine from bootstrapping: %s',
  (site) => {
    const text = configForNewMachine(site, { token, voucher: '', isJoining: true })
    expect(readConfig([{ path: '', text }], 'machine').config?.bootstrapDelayMs).toBe(87_600 * 3_600_000)
  },
)
