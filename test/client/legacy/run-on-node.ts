// Runs a script as root on a machine behind another one, and prints what it left as a line of JSON.
import { Readable } from 'node:stream'
import { readDestination } from '../../../src/client/ssh/destination.ts'
import { runRemoteScript } from '../../../src/client/ssh/remote-script.ts'
import { routeToNode } from '../../../src/client/legacy/route.ts'

const [host = '', address = '', key = '', script = ''] = process.argv.slice(2)
// Without a host, the client runs on a node of the cluster.
const jumpHost = host === 'here' ? undefined : readDestination(host)
const route = routeToNode(jumpHost, { sshKey: key || undefined }, { name: 'm2', nodeId: '12D3', address })
const input = Readable.from([Buffer.alloc(1_000_000, 7), Buffer.alloc(500_000, 8)])
const result = await runRemoteScript(
  route,
  script,
  ["it's\n$HOME", '%h'],
  AbortSignal.timeout(20_000),
  input,
).catch((error: Error) => ({ error: error.message }))
process.stdout.write(`${JSON.stringify(result)}\n`)
