// A node that offers names and holds the site address, without a cluster. It reads changes from stdin, and prints its state.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { runProgram } from '../../../src/adapters/exec.ts'
import { lansOf } from '../../../src/adapters/mdns/lans.ts'
import { createNamePublisher } from '../../../src/adapters/mdns/publisher.ts'
import { processServices } from '../../../src/adapters/service/processes.ts'
import { createSiteAddress } from '../../../src/adapters/virtual-ip/site-address.ts'

const [node = '', address = '', directory = ''] = process.argv.slice(2)
const wanted = { names: ['shop.local'], priority: 150 }
/** As the nodes announce them. */
const nodes = ['10.9.0.1', '10.9.0.2', 'fd09::1', 'fd09::2'].filter((each) => each !== address)
createInterface({ input: process.stdin }).on('line', (line) => Object.assign(wanted, JSON.parse(line)))
const publisher = createNamePublisher({ site: 'shop', node }, () => lansOf([address]))
const holder =
  address === ''
    ? undefined
    : createSiteAddress(
        { services: processServices({ directory, host: node }), exec: runProgram },
        { address, directory, bits: undefined, device: undefined },
      )
for (;;) {
  const part = await holder?.takePart(wanted.priority, nodes)
  const shared = part?.device === undefined ? undefined : { address, device: part.device }
  const names = await publisher.offer({ ...wanted, shared, isAlive: () => true }).catch(() => [])
  console.log(JSON.stringify({ names, ...part }))
  await sleep(200)
}
