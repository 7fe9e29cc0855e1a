import { multiaddrHost } from '../../core/overlay/path.ts'
import { isLinkLocal } from './interfaces.ts'
import type { PeerBook } from './peer-book.ts'
import { describe } from './peer-link.ts'
import type { HandshakeFailure } from './watched-noise.ts'

/** A peer that hung up during the handshake and has a link after this time is a member. */
const strangerPatienceMs = 5_000

/**
 * Reports the failed handshakes that mean another network token. A member that expects another peer at this address hangs
 * up just like a stranger, and after this machine was reinstalled all members do.
 */
export function reportForeignTokens(
  book: Pick<PeerBook, 'hasLinkWith'>,
  report: (address: string, detail: string) => void,
): HandshakeFailure {
  return (address, direction, error) => {
    const detail = `the ${direction} handshake failed: it has another network token (${describe(error)})`
    if (direction === 'outbound') return report(address, detail)
    // Peers learn a link-local address from the beacon, which only those with the token can read.
    if (isLinkLocal(multiaddrHost(address) ?? '')) return
    setTimeout(() => {
      if (!book.hasLinkWith(address)) report(address, detail)
    }, strangerPatienceMs).unref()
  }
}
