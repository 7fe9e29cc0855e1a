import type { IncomingMessage } from 'node:http'
import { z } from 'zod'
import { netbootLimits } from '../../api/netboot-limits.ts'
import type { ReleasesRequest } from '../../api/resources.ts'
import type { RequestOf, Route } from '../../api/routes.ts'
import type { EventQuery } from '../../api/site-resources.ts'
import type {
  SignedVolumeCommand,
  VolumeCheckRequest,
  VolumeIntent,
  VolumeSearch,
  VolumeSelection,
} from '../../api/volume-resources.ts'
import type { Codec } from '../../core/model/codec.ts'
import { CodecError, decodeStrict, nullable, structWith, text } from '../../core/model/codec.ts'
import { parseJson } from '../../core/model/json.ts'
import { charterListMax, chunkBytesMax, textBytesMax } from '../../core/model/limits.ts'
import type { SignedStatement } from '../../core/model/statement.ts'
import { releaseCodec, signedStatementCodec } from '../../core/model/wire.ts'
import { usage } from '../../errors/index.ts'
import { readBody } from '../../system/http.ts'
import { damagedChunk } from '../features/rollouts/intake.ts'

/** The largest JSON request has a join ticket for each node of the largest site. */
const bodyBytesMax = 1_024 * 1_024

const drainMs = z
  .number()
  .int()
  .min(0)
  .max(24 * 3_600_000)

const releasesCodec: Codec<ReleasesRequest> = structWith(
  { image: nullable(releaseCodec), config: nullable(releaseCodec) },
  { source: text(textBytesMax) },
)

const savedPath = z.string().min(1).max(4_096)

type Reader<Request> = (incoming: IncomingMessage, url: URL) => Request | Promise<Request>

const appRequest = json(z.strictObject({ submission: z.string() }), '{"submission": "<JSON>"}')

/** One reader for each route that takes a request. */
const readers: { readonly [R in Route as RequestOf<R> extends undefined ? never : R]: Reader<RequestOf<R>> } =
  {
    'GET /v1/explain': (_, url) => ({ node: url.searchParams.get('node') ?? '' }),
    'GET /v1/support': (_, url) => ({ node: url.searchParams.get('node') ?? '' }),
    'GET /v1/recovery-key': (_, url) => ({ node: url.searchParams.get('node') ?? '' }),
    'GET /v1/events': (_, url) => eventQueryOf(url),
    'GET /v1/events/watch': (_, url) => eventQueryOf(url),
    'GET /v1/registry-image': (_, url) => ({ reference: url.searchParams.get('reference') ?? '' }),
    'POST /v1/order': json(
      z.strictObject({
        signed: z.string().regex(/^([0-9a-f]{2})+$/),
        secret: z
          .string()
          .regex(/^[0-9a-f]{64}$/)
          .exactOptional(),
        tickets: z.array(z.string().regex(/^([0-9a-f]{2})+$/)).exactOptional(),
        force: z.boolean().exactOptional(),
      }),
      '{"signed": "<hex>"}',
    ),
    'POST /v1/leave': json(
      z.strictObject({
        cancel: z.boolean(),
        drainMs: drainMs.exactOptional(),
        unlessStranded: z.boolean().exactOptional(),
        acceptLoss: z.array(z.string()).exactOptional(),
      }),
      '{"cancel": false, "drainMs": 300000}',
    ),
    'POST /v1/drain': json(
      z.strictObject({ cancel: z.boolean(), drainMs }),
      '{"cancel": false, "drainMs": 300000}',
    ),
    'POST /v1/locate': json(z.strictObject({ seconds: z.int().min(0).max(255) }), '{"seconds": 60}'),
    'POST /v1/start': json(
      z.strictObject({
        without: z.array(z.string().regex(/^[1-9A-HJ-NP-Za-km-z]{32,64}$/)).max(charterListMax),
      }),
      '{"without": ["<node id>"]}',
    ),
    'POST /v1/netboot/open': json(
      z.strictObject({
        terms: z.strictObject({
          machines: z.int().min(1).max(netbootLimits.machines),
          seconds: z.int().min(1).max(netbootLimits.seconds),
          macs: z.array(z.string().regex(/^[\da-f]{2}(:[\da-f]{2}){5}$/)),
        }),
        interface: z.string().max(64),
        voucher: z.string().regex(/^[\w-]*$/),
        signer: z.string().regex(/^[\da-f]{64}$/),
        signature: z.string().regex(/^[\da-f]{128}$/),
      }),
      '{"terms": {"machines": 5, "seconds": 3600, "macs": []}, "interface": "", "voucher": "", "signer": "<hex>", "signature": "<hex>"}',
    ),
    // The feature validates these with the schemas of its peer protocol.
    'POST /v1/volumes/backups': json(z.custom<VolumeSelection>(), '{}'),
    'POST /v1/volumes/verify': json(z.custom<VolumeCheckRequest>(), '{}'),
    'POST /v1/volumes/outdated': json(z.custom<VolumeSearch>(), '{}'),
    'POST /v1/volumes/proposal': json(z.custom<VolumeIntent>(), '{}'),
    'POST /v1/volumes/command': json(z.custom<SignedVolumeCommand>(), '{}'),
    'GET /v1/volumes/operation': (_, url) => ({ id: url.searchParams.get('id') ?? '' }),
    'GET /v1/volumes/download': (_, url) => ({ id: url.searchParams.get('id') ?? '' }),
    'POST /v1/volumes/export': json(
      z.strictObject({ id: z.string(), have: z.array(z.string()) }),
      '{"id": "<hex>", "have": ["<hex>"]}',
    ),
    'POST /v1/volumes/receipt': json(
      z.strictObject({ id: z.string().regex(/^[\da-f]{32}$/), snapshot: z.string(), path: savedPath }),
      '{"id": "<hex>", "snapshot": "<hex>", "path": "/home/me/volumes"}',
    ),
    'POST /v1/volumes/import': json(z.strictObject({ catalog: z.string() }), '{"catalog": "<JSON>"}'),
    'POST /v1/volumes/import/file': (incoming, { searchParams }) => ({
      id: searchParams.get('id') ?? '',
      name: searchParams.get('name') ?? '',
      parts: partsOf(incoming),
    }),
    'POST /v1/volumes/visit': json(
      z.strictObject({ directory: z.string().max(4_096), takesCopies: z.boolean() }),
      '{"directory": "/home/me/volumes", "takesCopies": true}',
    ),
    'POST /v1/volumes/errand': (incoming, { searchParams }) => ({
      ticket: searchParams.get('ticket') ?? '',
      outcome: searchParams.get('outcome') ?? '',
      parts: partsOf(incoming),
    }),
    'POST /v1/backups/receipt': json(
      z.strictObject({ id: z.string().regex(/^[\da-f]{64}$/), path: savedPath }),
      '{"id": "<hex>", "path": "/home/me/site.age"}',
    ),
    'GET /v1/backups/download': (_, url) => ({ id: backupIdOf(url) }),
    'POST /v1/backups/import': (incoming, url) => ({ id: backupIdOf(url), parts: partsOf(incoming) }),
    'POST /v1/apps': appRequest,
    'POST /v1/apps/diff': appRequest,
    'POST /v1/apps/upload': json(
      z.strictObject({
        id: z.string().regex(/^[\da-f]{64}$/),
        credentials: z
          .strictObject({
            accessKeyId: z.string(),
            secretAccessKey: z.string(),
            sessionToken: z.string().optional(),
          })
          .optional(),
      }),
      '{"id": "<hex>"}',
    ),
    'POST /v1/releases': async (incoming) => {
      const body = await readJson(incoming)
      return decoded('releases', () => releasesCodec.read(body, ''))
    },
    'POST /v1/releases/{piece}': async (incoming, { pathname }) => {
      const chunk = pathname.slice(pathname.lastIndexOf('/') + 1)
      const bytes = await readBody(incoming, chunkBytesMax)
      if (bytes === undefined) throw damagedChunk(chunk, 'it is too long')
      return { piece: chunk, bytes }
    },
  }

/** Reads and validates what a route takes. Throws ERR_USAGE, ERR_IMAGE_DAMAGED. */
export async function readRequest(
  route: Route,
  incoming: IncomingMessage,
  url: URL,
): Promise<RequestOf<Route>> {
  const all: Partial<Record<Route, Reader<RequestOf<Route>>>> = readers
  return all[route]?.(incoming, url)
}

/** Decodes `SignedRequestBody.signed`. The core verifies the signature. Throws ERR_USAGE. */
export function decodeSigned(hex: string): SignedStatement {
  return decoded('signed request', () => decodeStrict(signedStatementCodec, Buffer.from(hex, 'hex')))
}

/** The response must still be sent if the reader gives up. */
function partsOf(incoming: IncomingMessage): AsyncIterable<Uint8Array> {
  return { [Symbol.asyncIterator]: () => incoming.iterator({ destroyOnReturn: false }) }
}

function backupIdOf({ searchParams }: URL): string {
  const id = searchParams.get('id') ?? ''
  if (/^[0-9a-f]{64}$/.test(id)) return id
  throw usage('a backup id has 64 hexadecimal digits')
}

const eventQuery = z.strictObject({
  sinceMs: z.coerce.number().int().min(0).exactOptional(),
  after: z.string().max(100).exactOptional(),
  limit: z.coerce.number().int().min(1).exactOptional(),
})

function eventQueryOf({ searchParams }: URL): EventQuery {
  const query = eventQuery.safeParse(Object.fromEntries(searchParams))
  if (query.success) return query.data
  throw usage('the query must look like sinceMs=3600000&limit=100&after=CURSOR')
}

function json<Request>(schema: z.ZodType<Request>, example: string): Reader<Request> {
  return async (incoming) => {
    const body = schema.safeParse(await readJson(incoming))
    if (!body.success) throw usage(`the body must look like ${example}`)
    return body.data
  }
}

function decoded<T>(what: string, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw usage(`invalid ${what}: ${error.message}`)
  }
}

/** Undefined if the body is not JSON. */
async function readJson(incoming: IncomingMessage): Promise<unknown> {
  const body = await readBody(incoming, bodyBytesMax)
  if (body === undefined) throw usage('the body is too long')
  return parseJson(body.toString())
}
