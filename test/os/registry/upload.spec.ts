// Proves that a large blob gets into registries whose limits and quirks their users have reported.
import { randomBytes } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { expect, it } from 'vitest'
import { parseReference } from '../../../src/os/registry/reference.ts'
import { blobOf, Uploader } from '../../../src/os/registry/uploader.ts'
import { closing } from '../../../src/system/disposable.ts'
import { type Interception, MockRegistry, plainAccess } from './mock.ts'

const content = randomBytes(9 * 2 ** 20)
const blob = blobOf('', content)
const bytesOf = ({ headers }: IncomingMessage): number => Number(headers['content-length'] ?? 0)
const refusing =
  (status: number, isRefused: (request: IncomingMessage) => boolean): Interception =>
  (request, response) =>
    isRefused(request) && request.resume().on('end', () => response.writeHead(status).end())

/** Returns the methods of the requests that carried data. The first `PUT` breaks if `breaksOnce`. */
async function push(intercept: Interception, breaksOnce = false): Promise<string> {
  await using registry = await MockRegistry.start()
  const carriers = (): IncomingMessage[] => registry.requests.filter((request) => bytesOf(request) > 0)
  registry.intercept = (request, response) =>
    breaksOnce && carriers().length === 1 && bytesOf(request) > 0
      ? response.destroy()
      : intercept(request, response)
  const access = { ...plainAccess, credentialsOf: async () => ({ username: 'a', password: 'b' }) }
  await using uploader = closing(new Uploader(parseReference(`oci:${registry.host}/os`), { access }))
  await uploader.putBlob(blob)
  expect(content.equals(registry.stored.get(blob.digest)!)).toBe(true)
  return carriers()
    .map(({ method }) => method)
    .join(' ')
}

it.each([
  ['a proxy limits the size of a request', 413, 'PUT'],
  ['a gateway limits its time', 504, 'PUT'],
  ['each token expires before its end', 401, 'PUT PUT'],
])('sends chunks of 4 MiB if %s', async (_, status, first) => {
  expect(await push(refusing(status, (request) => bytesOf(request) > 4 * 2 ** 20))).toBe(
    `${first} PATCH PATCH PATCH`,
  )
})

it('sends the whole blob again to a registry that takes no chunks', async () => {
  expect(
    await push(
      refusing(405, ({ method }) => method === 'PATCH'),
      true,
    ),
  ).toBe('PUT PATCH PUT')
})

it('sends chunks of the size that the registry asks for, and ignores a stale range', async () => {
  const intercept: Interception = ({ method }, response) => {
    const writeHead = response.writeHead.bind(response)
    response.setHeader('oci-chunk-min-length', 5 * 2 ** 20)
    if (method === 'PATCH')
      Object.assign(response, {
        writeHead: (_: number, headers: object) => writeHead(201, { ...headers, range: '0-9' }),
      })
  }
  expect(await push(intercept, true)).toBe('PUT PATCH PATCH')
})

it('gives up on a registry that always drops the upload at the same place', async () => {
  const isSecond = ({ headers }: IncomingMessage): boolean => /^[1-9]/.test(headers['content-range'] ?? '')
  await expect(push(refusing(404, isSecond), true)).rejects.toThrow('cannot resume the upload')
})
