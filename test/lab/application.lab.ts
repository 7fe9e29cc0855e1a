// Proves that an application survives what happens to its site. A client on the LAN uses a shop once a second. After each
// step, the shop works, its volumes have every order that it acknowledged, CoreDNS runs on two nodes, and no node has
// reported ready for a minute without DNS. Needs root. One step, on a site that stays for the next run:
//
//   MUSTER_TEST_KEEP=shop npm run test:lab -- test/lab/application.lab.ts -t 'bootstrap|rekey'
import { shopScenario } from './application/scenario.ts'
import { steps } from './application/steps.ts'

shopScenario('application', steps)
