// Proves with a played socket that a request for a dial-back leads to its sender alone.
import * as net from 'node:net'
import { PassThrough } from 'node:stream'
import { expect, it, vi } from 'vitest'
import { dialBackNonceBytes, encodeDialBack } from '../../../src/adapters/libp2p/dial-back.ts'
import { Reachability } from '../../../src/adapters/libp2p/reachability.ts'
import { defaultLimits as limits } from '../../../src/adapters/libp2p/settings.ts'

vi.mock('node:net', async (original) => ({ ...(await original<typeof net>()), connect: vi.fn() }))

it('dials the address of the link, and none for a link through a relay', () => {
  const socket = Object.assign(new PassThrough(), { unref: () => undefined })
  const connect = vi.mocked(net.connect).mockReturnValue(socket as never)
  const reachability = new Reachability({ init: {}, limits } as never)
  const request = encodeDialBack(4_710, new Uint8Array(dialBackNonceBytes))
  for (const endpoint of ['/ip4/203.0.113.7/tcp/50000', '/ip4/203.0.113.1/tcp/4710/p2p/relay/p2p-circuit'])
    reachability.dialBack({ peer: 'a', endpoint } as never, request)
  expect(connect.mock.calls).toMatchObject([[{ host: '203.0.113.7', port: 4_710 }]])
})
