import type { Release, RolloutSettings } from '../../core/model/rollout.ts'
import { isRunning } from '../../core/model/rollout.ts'
import type { RolloutProgress } from '../../core/status/rollout-machine.ts'
import type { KeyFile } from './operator.ts'
import { signedSettings } from './operator.ts'
import type { SignedRequestBody, RolloutResource } from '../../api/resources.ts'

// The operator's orders about a roll-out. An order always holds the whole wish, so each begins with the one before: who
// sends a new image keeps the configuration that is rolled out, and the other way round.

/** Signs what is to change in the newest order. Throws ERR_OPERATOR_KEY, ERR_PASSPHRASE. */
export function rolloutRequest(
  key: KeyFile,
  present: RolloutResource,
  change: Partial<RolloutSettings>,
): Promise<SignedRequestBody> {
  const { networkId, epoch, clusterId, generation, serial, operators } = present
  const { image, config, pace, isPaused, without } = { ...present, ...change }
  return signedSettings(
    key,
    { operatorKey: operators[0] ?? 'none', operators },
    {
      kind: 'rollout',
      networkId,
      epoch,
      clusterId,
      serial: serial + 1,
      generation,
      image,
      config,
      pace,
      isPaused,
      without: [...new Set(without)],
    },
    { ...present, settings: { ...present, kind: 'rollout' }, isPending: serial > present.applied },
  )
}

/**
 * What ends a roll-out: it brings only what every machine has already, so that those that come later still get that.
 * Nobody restarts for it, and nobody goes back.
 */
export function endedRollout({
  items,
  image,
  config,
  serial,
  applied,
}: RolloutResource): Pick<RolloutSettings, 'image' | 'config' | 'isPaused' | 'without'> {
  // What the machines say is about the last order that was carried out.
  const over: readonly RolloutProgress[] = serial === applied ? ['foreign', 'done'] : ['foreign']
  const everybodyHas = (kind: 'image' | 'config', release: Release | null): Release | null => {
    const isMissing = items.some(
      ({ progress, system }) =>
        !over.includes(progress) && !(release && isRunning(system ?? undefined, kind, release)),
    )
    return isMissing ? null : release
  }
  return {
    image: everybodyHas('image', image),
    config: everybodyHas('config', config),
    isPaused: false,
    without: [],
  }
}
