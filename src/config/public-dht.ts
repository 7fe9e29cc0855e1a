import type { Statements } from './statements.ts'

/** The servers through which libp2p and IPFS programs enter the public DHT. */
export const dhtBootstrapDefault: readonly string[] = [
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmQCU2EcMqAqQPR2i9bChDtGNJchTbq5TbXJJ16u19uLTa',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmbLHAnMoJPWSCR5Zhtx6BHJX9KiKNN6tpvbUcqanj75Nb',
  '/dnsaddr/bootstrap.libp2p.io/p2p/QmcZf59bWwK5XFi76CZX8cbJ4BhTzzA3gU1ZjYZcYW3dwt',
  '/dnsaddr/va1.bootstrap.libp2p.io/p2p/12D3KooWKnDdG3iXw9eTFijk3EWSunZcFi54Zka4wmtqtt6rPxc8',
  '/ip4/104.131.131.82/tcp/4001/p2p/QmaCpDMGvV2BGHeYERUEnRQAwe3N8SzbUtfsmvsqQLuvuJ',
]

/** All are dialled at the same time. */
export const dhtBootstrapMax = 16

const serverAddress =
  /^\/(dnsaddr\/[\w.-]+|(ip4\/[\d.]+|ip6\/[\da-f:]+|dns[46]?\/[\w.-]+)\/tcp\/\d{1,5})\/p2p\/[1-9A-HJ-NP-Za-km-z]{46,60}$/

/** Whether a text is the multiaddr of a DHT server, with its peer id. */
export function isDhtServer(text: string): boolean {
  return serverAddress.test(text)
}

/** Reads `muster.discovery.dht_bootstrap`. Undefined unless `muster.discovery.dht` is `public`. */
export function readPublicDht(
  discovery: { readonly dht?: unknown; readonly dht_bootstrap?: readonly string[] | undefined } | undefined,
  statements: Statements,
): { readonly bootstrap: readonly string[] } | undefined {
  const path = 'muster.discovery.dht_bootstrap'
  const listed = discovery?.dht_bootstrap
  if (listed !== undefined && (listed.length === 0 || listed.length > dhtBootstrapMax))
    statements.error(path, `must list 1 to ${dhtBootstrapMax} servers`)
  for (const [index, text] of (listed ?? []).entries()) {
    if (!isDhtServer(text))
      statements.error(
        `${path}.${index}`,
        'is not the address of a DHT server',
        'Use `/ip4/203.0.113.7/tcp/4001/p2p/PEER_ID`.',
      )
  }
  if (discovery?.dht === 'public') return { bootstrap: listed ?? dhtBootstrapDefault }
  if (listed !== undefined) statements.warning(path, 'has no effect without `muster.discovery.dht: public`')
  return undefined
}
