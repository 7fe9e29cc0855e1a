import { createCrypto, tokenPrimitives } from '../adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../adapters/crypto/identity.ts'
import type { InstallerHostInit } from '../adapters/libp2p/installer-host.ts'
import { startInstallerHost } from '../adapters/libp2p/installer-host.ts'
import { createLogger } from '../adapters/log.ts'
import type { AgentConfig } from '../config/index.ts'
import { connectClaim } from '../core/model/connect.ts'
import { eraseClaim } from '../core/model/installer.ts'
import { splitRelays, uniqueRelays } from '../core/model/relay.ts'
import { keysOf } from '../core/token/key-schedule.ts'
import { relayKeyOf } from '../core/token/relay-key.ts'
import type { NetworkToken } from '../core/token/token.ts'
import { confirmErasing, installerStatus } from '../os/boot/install-progress.ts'
import { linkKeys } from './link-keys.ts'
import { subnetworkSecret } from './subnetwork.ts'
import { exitOnUncaught } from './uncaught.ts'

/** The composition root of `muster machine announce`. */
export function announceInstaller(
  root: string,
  config: AgentConfig,
  token: NetworkToken,
): Promise<AsyncDisposable> {
  const logger = createLogger('info', 'text')
  exitOnUncaught(logger)
  const identitySeed = generateSeed()
  const keys = keysOf(token, tokenPrimitives)
  return startInstallerHost({
    ...installerAccess(root, token, identitySeed),
    identitySeed,
    keys: linkKeys(subnetworkSecret(token.secret, config.subnetwork ?? ''), keys.networkId),
    relayKey: relayKeyOf(keys, tokenPrimitives),
    discovery: config.discovery,
    relays: uniqueRelays([...config.discovery.relays, ...splitRelays(token.bootstrapPeers).relays]),
    environment: process.env,
    logger,
  })
}

/** A live system trusts the operator key that its token names, and opens no tunnel. */
export function installerAccess(
  root: string,
  token: NetworkToken,
  identitySeed: Uint8Array,
): Pick<InstallerHostInit, 'gate' | 'respond'> {
  const identity = identityFromSeed(identitySeed)
  const crypto = createCrypto({ identity })
  const { networkId } = keysOf(token, tokenPrimitives)
  return {
    gate: {
      hasPlan: () => false,
      refusal: ({ key }) => (key === token.operatorKey ? undefined : 'NotAnOperator'),
      isGenuine: (challenge, { signer, signature }) =>
        crypto.verifyOperator(signer, 'muster/connect/1', connectClaim(networkId, challenge), signature),
      open: () => Promise.reject(new Error('it is not installed yet')),
    },
    respond: (erase) => {
      if (erase === null) return installerStatus(root)
      const claim = eraseClaim(networkId, identity.nodeId, erase.disk)
      if (!crypto.verifyOperator(token.operatorKey, 'muster/erase/1', claim, erase.proof.signature))
        return 'the request is not signed for this machine and disk'
      return confirmErasing(root, erase.disk)
        ? installerStatus(root)
        : 'the installer is not waiting for that disk'
    },
  }
}
