import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, open, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { basename, dirname, join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { AbsentPacks } from '../../core/model/volumes.ts'
import { exists, replaceFile, syncPath, unlessMissing } from '../../system/files.ts'

// restic's REST backend for one run, on loopback: a repository on this disk, together with its packs that are elsewhere.

export interface RestServer extends AsyncDisposable {
  /** For `--repository-file`. Its path is the secret. */
  readonly url: string
}

const request = /^(config|keys|index|snapshots|locks|data)(?:\/([0-9a-f]{64})?)?$/

/** @param fail ends restic, which would retry for a quarter of an hour */
export async function serveRepository(
  path: string,
  absent: AbsentPacks,
  fail: (error: unknown) => void,
): Promise<RestServer> {
  const prefix = `/${randomUUID()}/`
  const running = new Set<Promise<unknown>>()
  const server = createServer({ requestTimeout: 0 }, (asked, response) => {
    const [, type, id] = (asked.url?.startsWith(prefix) && request.exec(asked.url.slice(prefix.length))) || []
    if (type === undefined) return void response.writeHead(404).end()
    const name = id === undefined ? type : join(type, type === 'data' ? id.slice(0, 2) : '', id)
    const work = id === undefined && type !== 'config' ? list : file
    const done = work({ path, absent, name }, asked, response)
      .catch((error: unknown) => (response.destroyed || fail(error), response.destroy()))
      .finally(() => running.delete(done))
    running.add(done)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `rest:http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`,
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections()
      // The caller is about to change the repository.
      await Promise.all(running)
    },
  }
}

interface Subject {
  readonly path: string
  readonly absent: AbsentPacks
  readonly name: string
}

async function list(
  { path, absent, name }: Subject,
  _: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const sizes = new Map<string, number>()
  const entries = await unlessMissing(readdir(join(path, name), { recursive: true }))
  for (const entry of (entries ?? []).filter((one) => /(^|\/)[0-9a-f]{64}$/.test(one))) {
    const status = await unlessMissing(stat(join(path, name, entry)))
    if (status) sizes.set(basename(entry), status.size)
  }
  if (name === 'data') for (const [pack, size] of await absent.list()) sizes.set(basename(pack), size)
  response
    .writeHead(200, { 'content-type': 'application/vnd.x.restic.rest.v2' })
    .end(JSON.stringify([...sizes].map(([id, size]) => ({ name: id, size }))))
}

async function file(
  { path, absent, name }: Subject,
  asked: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const place = join(path, name)
  const isPack = name.startsWith('data/')
  if (asked.method === 'POST') {
    const temporary = join(path, 'incoming', randomUUID())
    for (const each of [place, temporary]) await mkdir(dirname(each), { recursive: true, mode: 0o700 })
    await replaceFile(place, () => writeFile(temporary, asked, { mode: 0o400, flush: true }), temporary)
    await syncPath(dirname(place))
    if (isPack) await absent.makeRoom()
    return void response.end()
  }
  if (asked.method === 'DELETE') {
    await rm(place, { force: true })
    await unlessMissing(syncPath(dirname(place)))
    if (isPack) absent.forget(name)
    return void response.end()
  }
  if (isPack && !(await exists(place))) await absent.bring(name)
  await using handle = await unlessMissing(open(place))
  if (handle === undefined) return void response.writeHead(404).end()
  const { size } = await handle.stat()
  const [range, from = '0', to = ''] = /^bytes=(\d+)-(\d*)$/.exec(asked.headers.range ?? '') ?? []
  const [start, end] = [Number(from), Math.min(to === '' ? size : Number(to), size - 1)]
  response.writeHead(range === undefined ? 200 : 206, { 'content-length': Math.max(0, end + 1 - start) })
  if (asked.method === 'HEAD' || end < start) return void response.end()
  await pipeline(handle.createReadStream({ start, end, autoClose: false }), response)
}
