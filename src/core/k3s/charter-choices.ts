import type { Chain } from '../consensus/chain.ts'
import { levelOf } from '../model/level.ts'
import type { K3sSpec } from '../model/spec.ts'
import type { K3sInput } from './decision.ts'

/**
 * Settings that all servers must share permanently, and that differ in clusters bootstrapped by 0.1.0. They follow from
 * the charter's level, which never changes.
 */
export function choicesOfCharter(
  { headers }: Pick<Chain, 'headers'>,
  { flannelBackend }: K3sSpec,
): Pick<K3sInput, 'flannelBackend' | 'encryptsSecrets'> {
  const isNew = levelOf(headers[0]?.header) >= 2
  return {
    // The overlay carries the packets of pods as they are, at twice the speed.
    flannelBackend: flannelBackend === 'vxlan' && isNew ? 'host-gw' : flannelBackend,
    encryptsSecrets: isNew,
  }
}
