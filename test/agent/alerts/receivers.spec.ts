// Proves what a receiver gets, and what is said about one that misbehaves.
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json, text as textOf } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { askedPauseMs } from '../../../src/system/refusal.ts'
import { VirtualTime } from '../../support/virtual-time.ts'
import { alertOn, receiversAt, siteName } from './receivers.ts'

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function recorder() {
  const requests: object[] = []
  const host = await serve((request, response) => {
    void json(request).then((body) => {
      requests.push({ url: request.url, login: request.headers.authorization, body })
      response.writeHead(204).end()
    })
  })
  return { host, requests }
}

it('posts JSON through the proxy, with the login of the URL', async () => {
  const { host, requests } = await recorder()
  const proxyEnvironment = { HTTP_PROXY: `http://${host}` }
  await receiversAt('http://me:p%40ss@hooks.invalid/x', 'json', { proxyEnvironment }).notify([alertOn('h1')])
  const alerts = [{ id: 'DiskFull/h1', sequence: 1, status: 'firing', endsAt: null }]
  expect(requests).toMatchObject([
    { url: 'http://hooks.invalid/x', login: `Basic ${btoa('me:p@ss')}`, body: { site: siteName, alerts } },
  ])
})

it('lets no text become a mention or a link in a chat', async () => {
  const { host, requests } = await recorder()
  await receiversAt(`http://${host}`, 'slack').notify([alertOn('<http://a|b> @all [c](d) &lt;')])
  const text = expect.stringContaining(
    '&lt;!channel&gt; 店: DiskFull (&lt;http://a|b&gt; @\u200Ball [c]\u200B(d) &amp;lt;)',
  )
  expect(requests).toMatchObject([{ body: { text, mrkdwn: false } }])
  await receiversAt(`http://${host}`, 'slack').notify([{ ...alertOn('h1'), message: '<'.repeat(900) }])
  expect(requests[1]).toMatchObject({ body: { text: expect.stringMatching(/^[^]{1900,1998};…$/) } })
})

it('sends each chat the fields that it documents, and no others', async () => {
  const { host, requests } = await recorder()
  for (const format of ['text', 'gotify', 'teams'] as const)
    await receiversAt(`http://${host}`, format).notify([alertOn('<users/all> @all')])
  const title = `${siteName}: DiskFull (<users/all> @all)`
  const heading = { type: 'RichTextBlock', inlines: [{ type: 'TextRun', text: title, weight: 'Bolder' }] }
  const content = expect.objectContaining({ type: 'AdaptiveCard', body: expect.arrayContaining([heading]) })
  const card = { contentType: 'application/vnd.microsoft.card.adaptive', contentUrl: null, content }
  expect(requests).toEqual(
    [
      { text: expect.stringContaining('DiskFull (<\u200Busers/all> @\u200Ball)\n') },
      { title, message: expect.stringContaining('muster why'), priority: 8 },
      { type: 'message', attachments: [card] },
    ].map((body) => ({ url: '/', body })),
  )
})

it("fits any number of alerts into one of Telegram's messages", async () => {
  let form = new URLSearchParams()
  const host = await serve((request, response) => {
    void textOf(request).then((body) => {
      form = new URLSearchParams(body)
      response.end()
    })
  })
  await receiversAt(`http://${host}`, 'telegram').notify(
    Array.from({ length: 128 }, (_, at) => alertOn(`a&${at}`)),
  )
  expect(form.get('text')).toMatch(/^.*DiskFull \(a&0\)[^]{1000,4000}shows \d+ more\.$/)
})

it.each([
  [302, 'a redirect: configure the final URL instead'],
  [429, 'Cannot GET /.../... here'],
])('reports status %i without the secret', async (status, words) => {
  const host = await serve(({ url }, response) => {
    response.writeHead(status, { location: `${url}/`, 'retry-after': '90' }).end(`Cannot GET ${url} here`)
  })
  const error: unknown = await receiversAt(`http://${host}/ping/s3cret?key=other`, 'json')
    .beat()
    .catch((cause) => cause)
  expect([String(error), askedPauseMs(error)]).toEqual([
    `Error: ${host} answered ${status} (${words})`,
    90_000,
  ])
})

it('hides a secret that is in the host name', async () => {
  const proxy = await serve(({ url }, response) => response.writeHead(404).end(`No workflow at ${url}`))
  const proxyEnvironment = { HTTP_PROXY: `http://${proxy}` }
  const said = await receiversAt('http://eo1s3cret.hooks.invalid', 'json', { proxyEnvironment })
    .beat()
    .catch(String)
  expect(said).toContain('.hooks.invalid answered 404')
  expect(said).not.toContain('s3cret')
})

it('gives up on a receiver that hangs', async () => {
  const time = new VirtualTime()
  const host = await serve(() => void time.pass(20_000))
  await expect(receiversAt(`http://${host}`, 'json', { time }).beat()).rejects.toThrow(
    'no response within 20 s',
  )
})
