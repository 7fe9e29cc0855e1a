// Proves that an image with which k3s runs, but pods do not work, halts its rollout after one node. Needs root.
import { shopScenario } from './application/scenario.ts'
import { rollOutBrokenImage, steps } from './application/steps.ts'

/** The test waits for this to expire, so no time factor applies. */
const healthSeconds = 120

shopScenario(
  'broken-pods',
  { bootstrap: steps.bootstrap, 'an image that breaks pods': rollOutBrokenImage },
  healthSeconds,
)
