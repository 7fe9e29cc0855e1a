// Proves that an answer is reused only while a living watch vouches for it. helm.system.ts has a real API server.
import { once } from 'node:events'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import { type AddressInfo, connect, createServer as createProxy, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { KubeWatches, watchPathOf } from '../../../src/adapters/k3s/kube-watches.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const patiently = { timeout: 10_000 * timeFactor, interval: 10 }

async function started(status = 200) {
  const [time, streams, sockets] = [new VirtualTime(), [] as ServerHttp2Stream[], [] as Socket[]]
  const readyz = { ':status': 200 }
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    if (headers[':path'] === '/readyz') return stream.respond(readyz, { endStream: true })
    streams.push(stream.on('error', () => undefined))
    stream.respond({ ':status': status })
  })
  // Like a worker's load balancer, it stays connected when the server loses power.
  const proxy = createProxy((near) => {
    const far = connect((server.address() as AddressInfo).port, '127.0.0.1')
    for (const socket of [near, far]) sockets.push(socket.on('error', () => undefined))
    near.pipe(far).pipe(near)
  })
  for (const each of [server, proxy]) await once(each.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    for (const each of [server, proxy]) each.close()
  })
  const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const watches = new KubeWatches(time, async () => ({ address, ca: '', cert: '', key: '' }))
  const read = (meanwhile?: () => void) =>
    watches.read('/api/v1/services', async () => {
      meanwhile?.()
      return { status: 200 }
    })
  const isReused = async () => (await read()) === (await read())
  if (status === 200) await expect.poll(isReused, patiently).toBe(true)
  return { readyz, time, streams, sockets, watches, read, isReused }
}

it('asks again after an event, and after five minutes without one', async () => {
  const { streams, read, time, isReused } = await started()
  const first = await read()
  streams[0]!.write('{}\n')
  await expect.poll(() => read(), patiently).not.toBe(first)
  const second = await read()
  await time.pass(300_000)
  expect(await read()).not.toBe(second)
  expect([await isReused(), streams.length]).toEqual([true, 1])
})

it('does not keep an answer that was on its way during a change', async () => {
  const { watches, read } = await started()
  watches.forget()
  expect(await read(() => watches.forget())).not.toBe(await read())
})

it('polls once the watch has ended, and later opens another', async () => {
  const { streams, time, isReused } = await started()
  streams[0]!.end()
  await expect.poll(isReused, patiently).toBe(false)
  await time.pass(30_000)
  await expect.poll(isReused, patiently).toBe(true)
})

it('does not take the silence of a dead server for an answer', async () => {
  const { sockets, time, read } = await started()
  const before = await read()
  for (const socket of sockets) socket.unpipe()
  await time.pass(8_000)
  const [after] = await Promise.all([read(), time.pass(5_000)])
  expect(after).not.toBe(before)
})

it('nor that of a server without etcd', async () => {
  const { readyz, time, isReused } = await started()
  readyz[':status'] = 500
  await time.pass(8_000)
  expect(await isReused()).toBe(false)
})

it('polls what it may not watch', async () => {
  const { streams, isReused } = await started(403)
  await isReused()
  await expect.poll(() => streams.length, patiently).toBe(1)
  await new Promise((resolve) => void streams[0]!.session!.ping(resolve))
  expect(await isReused()).toBe(false)
})

it.each([
  ['/api/v1/nodes/h1', '/api/v1/nodes?fieldSelector=metadata.name%3Dh1&resourceVersion=0&watch=true'],
  ['/api/v1/namespaces/a', '/api/v1/namespaces?fieldSelector=metadata.name%3Da&resourceVersion=0&watch=true'],
  [
    '/apis/apps/v1/namespaces/a/deployments?labelSelector=b&limit=9&continue=c',
    '/apis/apps/v1/namespaces/a/deployments?labelSelector=b&resourceVersion=0&watch=true',
  ],
  ['/api/v1/namespaces/a/pods/b/log', undefined],
  ['/readyz', undefined],
])('watches %s as %s', (path, watch) => {
  expect(watchPathOf(path)).toBe(watch)
})
