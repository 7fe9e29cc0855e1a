import type { Crypto } from '../../src/core/model/crypto.ts'
import type { NodeId } from '../../src/core/model/ids.ts'
import type { Random } from '../../src/core/model/random.ts'
import type { Insider } from './insider.ts'

/** What a liar has: its own genuine key, and none of others. */
export interface LiarKit {
  readonly self: NodeId
  readonly crypto: Crypto
  /** The public one, as every plan names it. */
  readonly operatorKey: string
  readonly random: Random
  /** Left out: it is no member of the site. */
  readonly insider?: Insider
}
