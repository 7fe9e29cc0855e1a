import type { Codec } from '../model/codec.ts'
import { decodeTree, list, nullable, ownState, pattern } from '../model/codec.ts'

/** Most secrets that a node remembers. Previous ones are kept because its configuration may still have one of them. */
const secretsMax = 32

/** What a node keeps under the state key `secrets`. */
interface KeptSecrets {
  /** In hex, the newest first. */
  readonly secrets: readonly string[]
  /** One of them that came from a token in the configuration, and that no plan has named. */
  readonly unconfirmed: string | null
}

const secretCodec = pattern(/^[0-9a-f]{64}$/, 'a secret of 32 bytes in hex')

const keptCodec: Codec<KeptSecrets> = ownState({
  secrets: list(secretCodec, secretsMax),
  // muster 0.2.0 did not write it.
  unconfirmed: { read: (value, path) => nullable(secretCodec).read(value ?? null, path) },
})

/** The secrets to keep, the newest first, once a node has a new one. The oldest are forgotten. */
export function withSecret(secret: string, previous: readonly string[]): readonly string[] {
  return [secret, ...previous].slice(0, secretsMax)
}

/**
 * The secrets to start with, in hex, the current one first. If this node has ever had the token's secret, what it keeps is
 * as new or newer. Otherwise the operator has written a new token into the site's file.
 * @param ofPrevious the secret in the file that a rollout has replaced. muster 0.2.0 did not store the one with which a node
 * joined, so it may be nowhere else
 * @param isRolledOut whether a rollout brought the token. Then it is no newer than the node's plan, and may be much older
 */
export function secretsAtStart(
  stored: unknown,
  ofToken: string,
  ofPrevious: string = ofToken,
  isRolledOut = false,
): readonly string[] {
  if (stored === undefined) return [...new Set([ofToken, ofPrevious])]
  const { secrets } = decodeTree(keptCodec, stored)
  if (secrets.includes(ofToken)) return secrets
  return isRolledOut ? [...secrets, ofToken].slice(0, secretsMax) : withSecret(ofToken, secrets)
}

/**
 * The secret of a token that was put into the configuration after this node had joined, unless the cluster has confirmed
 * it since. The node cannot tell whether it is newer or older than that of its plan.
 * @param first the first of the secrets to start with
 */
export function unconfirmedAtStart(stored: unknown, first: string | undefined): string | undefined {
  if (stored === undefined || first === undefined) return undefined
  const { secrets, unconfirmed } = decodeTree(keptCodec, stored)
  return secrets.includes(first) ? (unconfirmed ?? undefined) : first
}
