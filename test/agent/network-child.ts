// A program for tests: the components of an agent, of which only the network is started. Prints its events as JSON lines.
import { createComponents, createLogger, tokenPrimitives } from '../../src/components/index.ts'
import { readConfig } from '../../src/config/index.ts'
import { loadToken } from '../../src/agent/token-config.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'

const [root = '', token = '', ...tokenPeers] = process.argv.slice(2)
const text = `#cloud-config\nmuster: {token: ${token}, k3s: {enabled: false}}\n`
const { config } = readConfig([{ path: 'site.yaml', text }], 'agent')
if (config === undefined) throw new Error('the configuration is invalid')
const read = loadToken(config, root)
const { network } = await createComponents({
  config,
  keys: keysOf(read, tokenPrimitives),
  secret: read.secret,
  root,
  services: 'process',
  k3sPath: '',
  backups: () => {
    throw new Error('nothing is restored here')
  },
  hostname: 'node',
  tokenPeers,
  logger: createLogger('error', 'json'),
})
await network.start((event) => console.log(JSON.stringify(event)))
console.log(JSON.stringify({ ready: network.self }))
process.stdin.resume().on('close', () => process.exit(0))
