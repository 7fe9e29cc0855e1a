// A program for tests: a real host that dials peers of which only mDNS has spoken, where nobody is, and then says how many
// peers libp2p remembers.
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { dialPeer } from '../../../src/adapters/libp2p/dial-peer.ts'
import { startHost } from '../../../src/adapters/libp2p/host.ts'
import { PeerBook } from '../../../src/adapters/libp2p/peer-book.ts'
import { defaultLimits } from '../../../src/adapters/libp2p/settings.ts'
import { secretNamed } from '../../support/ports/network-suite.ts'
import { keysOf } from './keys.ts'

const quiet = { debug: () => undefined, info: () => undefined, warn: () => undefined }
const { libp2p, dialNow } = await startHost(
  {
    identitySeed: new Uint8Array(32).fill(1),
    secrets: [],
    keysOf,
    listenPort: 4_710,
    staticPeers: [],
    remembered: [],
    discovery: { mdns: false, beacon: false, dht: false },
    protocolVersion: 1,
  },
  [keysOf(secretNamed('one'))],
  defaultLimits,
  {
    onHandshakeOutcome: () => undefined,
    announced: () => true,
    usable: () => true,
    mayDial: () => true,
    onDialBack: () => undefined,
  },
  quiet,
)
const book = new PeerBook()
let failed = 0
const before = (await libp2p.peerStore.all()).length
for (let i = 0; i < 5; i++) {
  const id = peerIdFromPrivateKey(await generateKeyPair('Ed25519')).toString()
  const record = book.note(id, ['/ip4/127.0.0.1/tcp/1'], 'mdns', 0)
  await dialPeer(
    { libp2p, dialNow, isUsable: () => true, networks: [], timeoutMs: 20_000, headStartMs: 1 },
    record,
  ).catch(() => failed++)
}
console.log(JSON.stringify({ failed, remembered: (await libp2p.peerStore.all()).length - before }))
process.exit(0)
