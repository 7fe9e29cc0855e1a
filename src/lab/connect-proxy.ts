// A program: `connect-proxy.ts ADDRESS:PORT`. An HTTP proxy as offices have them: it answers CONNECT to port 443, and
// refuses everything else.
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { pipeline } from 'node:stream'

const [host, port] = (process.argv[2] ?? '').split(':')
const log = (line: string): void => void process.stdout.write(`${line}\n`)

const server = createServer((_request, response) => response.writeHead(403).end())
server.on('connect', ({ url = '' }, client, head) => {
  client.on('error', () => undefined)
  const target = /^(.+):443$/.exec(url)?.[1]
  log(`CONNECT ${url}${target === undefined ? ' refused' : ''}`)
  const refuse = (status: string): void => void client.end(`HTTP/1.1 ${status}\r\n\r\n`)
  if (target === undefined) return refuse('403 Forbidden')
  const remote = connect({ host: target, port: 443, noDelay: true })
  const fail = (): void => refuse('502 Bad Gateway')
  remote.once('error', fail).once('connect', () => {
    remote.off('error', fail).write(head)
    client.write('HTTP/1.1 200 Connection established\r\n\r\n')
    pipeline(client, remote, () => remote.destroy())
    pipeline(remote, client, () => client.destroy())
  })
})
server.listen(Number(port), host, () => log('listening'))
