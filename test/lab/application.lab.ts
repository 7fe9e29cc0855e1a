// Proves that an application survives what happens to its site. A client on the LAN uses a shop once a second. After each
// step, the shop works, its volumes have every order that it acknowledged, CoreDNS runs on two nodes, and no node has
// reported ready for a minute without DNS. Needs root. One step, on a site that stays for the next run:
//
//   MUSTER_TEST_KEEP=shop npm run test:lab -- test/lab/application.lab.ts -t 'bootstrap|rekey'
//
// A second site has two nodes, or MUSTER_TEST_NODES, and meets the faults of releases.
import { describe } from 'vitest'
import {
  applyBroken,
  checkNewNode,
  installFromMedia,
  rollBack,
  upgrade,
} from './application/release-steps.ts'
import { shopScenario } from './application/scenario.ts'
import { steps } from './application/steps.ts'
import { checkRolloutObject } from './steps/rollout-object.ts'
import { faultsOnSmallSite } from './application/small-site.ts'

// gitops.lab.ts rolls out images under the same shop.
const leftOut = /^bootstrap|^image rollout/
const later = Object.fromEntries(Object.entries(steps).filter(([title]) => !leftOut.test(title)))
const replacement = 'replacement from the first ISO'

// A second application comes as signed releases, and goes through the same steps.
describe('three servers', () => {
  shopScenario('application', {
    'bootstrap, with an application on the ISO': installFromMedia,
    'app apply, and a broken release': (lab) => upgrade(lab).then(() => applyBroken(lab)),
    'the Rollout object': checkRolloutObject,
    ...later,
    [replacement]: (lab) => steps[replacement](lab).then(() => checkNewNode(lab)),
    'app rollback': rollBack,
  })
})

describe('an application on a small site', () => {
  faultsOnSmallSite()
})
