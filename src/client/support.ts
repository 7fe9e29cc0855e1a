import { open } from 'node:fs/promises'
import { gzipSync } from 'node:zlib'
import type { SiteNode, SupportResource } from '../api/site-resources.ts'
import { withoutCredentials } from '../config/secrets.ts'
import { shortId } from '../core/model/ids.ts'
import { errorText, MusterError } from '../errors/index.ts'
import { tarBytes, tarEnd } from '../system/tar.ts'
import type { Session } from './session.ts'
import type { SupportResult } from './types.ts'

const parallelMax = 4

const fileNames = {
  status: 'status.json',
  peers: 'peers.json',
  config: 'config.json',
  log: 'muster.log',
  k3sLog: 'k3s.log',
} as const

const reasons: Readonly<Record<SupportResource['knowledge'], string>> = {
  current: '',
  silent: 'it is unreachable, or did not respond',
  unsupported: 'it does not serve reports',
  refused: 'it reports only to members of its cluster',
}

/** Writes the support bundle of a site as a compressed tar archive. Throws ERR_SUPPORT_WRITE. */
export async function saveSupport(session: Session, path: string): Promise<SupportResult> {
  const events = await session.call('GET /v1/events', { limit: 5_000 })
  const site = await session.call('GET /v1/site')
  const json = (value: object): string => `${JSON.stringify(value, undefined, 1)}\n`
  const lines = events.items.map(({ time, level, code, message }) => `${time} ${level} ${code}: ${message}\n`)
  const files = new Map([
    ['site.json', json(site)],
    ['events.json', json(events)],
    ['events.txt', [...lines, ...events.gaps.map(({ message }) => `${message}\n`)].join('')],
    ['plans.json', json(await session.call('GET /v1/plans'))],
    ...(site.plan === null ? [] : [['plan.json', json(await session.call('GET /v1/plan'))] as const]),
  ])
  const missing: SupportResult['missing'][number][] = []
  const collect = async (node: SiteNode): Promise<void> => {
    const { nodeId, name } = node
    const answer = await session.call('GET /v1/support', { node: nodeId }).catch((error: unknown) => {
      session.signal.throwIfAborted()
      return withoutCredentials(errorText(error)).replace(/\.$/, '')
    })
    if (typeof answer === 'string')
      return void missing.push({ nodeId, name, reason: `the request failed: ${answer}` })
    if (answer.files === null) return void missing.push({ nodeId, name, reason: reasons[answer.knowledge] })
    // Both come from the node, and must not lead out of the directory.
    const directory = `${name}-${shortId(nodeId)}`.replaceAll(/[^\w-]/g, '_')
    for (const [key, file] of Object.entries(fileNames))
      files.set(`nodes/${directory}/${file}`, withoutCredentials(answer.files[key as keyof typeof fileNames]))
  }
  const queue = site.nodes.values()
  await Promise.all(
    Array.from({ length: parallelMax }, async () => {
      for (const node of queue) await collect(node)
    }),
  )
  missing.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const summary = [
    `Support bundle of a muster site, collected through ${site.via.name} at ${site.time}.`,
    `${site.summary}.`,
    ...missing.map(({ name, reason }) => `Missing: ${name}: ${reason}.`),
  ]
  files.set('README.txt', `${summary.join('\n')}\n`)
  const seconds = Math.floor(Date.now() / 1_000)
  const entries = [...files.keys()]
    .toSorted()
    .map((name) =>
      tarBytes(
        { path: `muster-support/${name}`, kind: 'file', mode: 0o600, content: Buffer.from(files.get(name)!) },
        seconds,
      ),
    )
  const archive = gzipSync(Buffer.concat([...entries, tarEnd]))
  await writePrivately(path, archive).catch((error: unknown) => {
    throw new MusterError('ERR_SUPPORT_WRITE', { path, detail: errorText(error) }, { cause: error })
  })
  return { bytes: archive.length, nodes: site.nodes.length, missing }
}

/** A file that exists would keep its mode. A device or a pipe must. */
async function writePrivately(path: string, bytes: Uint8Array): Promise<void> {
  await using file = await open(path, 'w', 0o600)
  if ((await file.stat()).isFile()) await file.chmod(0o600)
  await file.writeFile(bytes)
}
