import { parse } from 'yaml'
import { z } from 'zod'
import { fieldsOf } from '../../core/model/json.ts'
import { orElse } from '../../core/model/or-else.ts'
import { messageOf } from '../../errors/index.ts'
import { type SavedText, savedText } from '../../system/saved-text.ts'
import { type ConfigPart, mergeParts } from './merge-parts.ts'
import { nameOfPart, type Part, RefusedPart } from './part.ts'
import { filesOfVolume, type ReadFile } from './volume.ts'

// Takes user-data out of cloud-init's wrappings. The libraries for MIME and Jinja are loaded only for a file that needs them.

/** Of all that one file unpacks to. Providers limit user-data to at most 64 KiB. */
const unpackedBytesMax = 4 * 2 ** 20
/** Terraform's deepest is five: base64, gzip, MIME, a template and its result. */
const wrappingsMax = 10

/** By how a part begins. */
const markers: readonly (readonly [RegExp, string])[] = [
  [/^#cloud-config-archive/i, 'text/cloud-config-archive'],
  [/^#cloud-config-jsonp/i, 'text/cloud-config-jsonp'],
  [/^#cloud-config/i, 'text/cloud-config'],
  [/^## *template: *jinja/i, 'text/jinja2'],
  [/^#!/, 'text/x-shellscript'],
  [/^#include/i, 'text/x-include-url'],
  [/^#cloud-boothook/i, 'text/cloud-boothook'],
  [/^#part-handler/i, 'text/part-handler'],
  [
    /^(?:[\w-]+:.*\n(?:[ \t].*\n)*|From .*\n)*?(?:MIME-Version:|Content-Type: *multipart\/)/i,
    'multipart/mixed',
  ],
]

const refusals: readonly (readonly [type: RegExp, what: string, suggestion: string])[] = [
  [/shellscript/, 'a script', 'Put its commands under `runcmd:` in a cloud-config.'],
  [/boothook/, 'a boothook', 'Put its commands under `bootcmd:` in a cloud-config.'],
  [/include/, 'a list of URLs to include', 'Put the files themselves into the user-data.'],
  [/jsonp/, 'a JSON patch', 'Make the change in the cloud-config itself.'],
]

interface Unwrapping {
  readonly metaData: Readonly<Record<string, unknown>>
  readonly isDrive: boolean
  bytesLeft: number
}

/**
 * The files of a volume as texts, with its user-data as one cloud-config. If muster cannot follow a part of that, its
 * remark is an error that names the part.
 */
export async function unwrapVolume(
  label: string,
  bytesOf: (path: string) => Uint8Array | undefined,
): Promise<ReadFile> {
  const { isDrive, user, meta } = filesOfVolume(label)
  const read: ReadFile = (path) => {
    const bytes = bytesOf(path)
    return bytes && savedText(bytes)
  }
  const bytes = bytesOf(user)
  const metaData = fieldsOf(orElse(() => parse(read(meta)?.text ?? '', { logLevel: 'error' }), {}))
  const userData = bytes && (await cloudConfigIn(bytes, { metaData, isDrive, bytesLeft: unpackedBytesMax }))
  return (path) => (path === user ? userData : read(path))
}

async function cloudConfigIn(bytes: Uint8Array, unwrapping: Unwrapping): Promise<SavedText> {
  try {
    const parts = await unwrap({ name: '', bytes, headers: {} }, unwrapping, 0)
    const remark = parts.find((part) => part.remark !== undefined)?.remark
    // A single part keeps its lines, to which messages refer.
    const text = parts.length > 1 ? mergeParts(parts) : (parts[0]?.text ?? '')
    return { text, ...(remark && { remark }) }
  } catch (error) {
    const { part, message, suggestion } =
      error instanceof RefusedPart
        ? error
        : { part: '', message: `cannot be unpacked: ${messageOf(error)}`, suggestion: 'Create it again.' }
    const subject = part === '' ? 'the user-data' : `${part} of the user-data`
    return { text: '', remark: { severity: 'error', line: 1, message: `${subject} ${message}`, suggestion } }
  }
}

async function unwrap(
  part: Part,
  unwrapping: Unwrapping,
  depth: number,
): Promise<readonly (ConfigPart & SavedText)[]> {
  if (depth > wrappingsMax || (unwrapping.bytesLeft -= part.bytes.length) < 0)
    throw new RefusedPart(part, 'is too large, or wrapped too many times', 'Put large files into the image.')
  const [own, wanted] = [part.headers['launch-index'], unwrapping.metaData['launch-index']]
  if (own !== undefined && wanted !== undefined && Number(own) !== Number(wanted)) return []
  const within = async (inner: readonly Part[]): ReturnType<typeof unwrap> =>
    (await Promise.all(inner.map((each) => unwrap(each, unwrapping, depth + 1)))).flat()
  const instead = (bytes: Uint8Array): ReturnType<typeof unwrap> =>
    within([{ ...part, type: undefined, bytes }])
  if (isGzip(part.bytes)) {
    const { gunzipSync } = process.getBuiltinModule('node:zlib')
    return instead(gunzipSync(part.bytes, { maxOutputLength: unpackedBytesMax }))
  }
  const saved = savedText(part.bytes)
  if (saved.text.trim() === '' && saved.remark === undefined) return []
  const decoded = part.name === '' ? fromBase64(saved.text) : undefined
  if (decoded !== undefined) return instead(decoded)
  const type = typeOf(part, saved.text)
  if (type === 'multipart/mixed') return within(await (await import('./mime.ts')).partsOfMime(part))
  if (type === 'text/cloud-config-archive') return within(partsOfArchive(part, saved.text))
  if (type === 'text/jinja2') return instead(Buffer.from(await rendered(part, saved.text, unwrapping)))
  if (type === 'text/cloud-config') {
    if (part.name !== '' && saved.remark?.severity === 'error')
      throw new RefusedPart(part, 'is not plain text', saved.remark.suggestion)
    return [{ ...part, ...saved }]
  }
  const [
    ,
    what = `of the type ${type}`,
    suggestion = 'Remove it, or begin it with `#cloud-config` if it is one.',
  ] = refusals.find(([pattern]) => pattern.test(type)) ?? []
  throw new RefusedPart(part, `is ${what}, which muster does not support`, suggestion)
}

function markedType(text: string): string | undefined {
  const start = text.trimStart().slice(0, 4_096)
  return markers.find(([pattern]) => pattern.test(start))?.[1]
}

/** As for cloud-init, the first line overrules the types that tools give to any part. A whole file needs no first line. */
function typeOf({ name, type }: Part, text: string): string {
  const isVague = type === undefined || /^text\/(plain|x-not-multipart|x-shellscript)$/.test(type)
  const marked = markedType(text)
  const found = isVague || marked === 'text/jinja2' ? marked : undefined
  return found ?? type ?? (name === '' ? 'text/cloud-config' : 'text/plain')
}

function isGzip(bytes: Uint8Array): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b
}

/** Terraform encodes its result by default, and not every hypervisor decodes it. */
function fromBase64(text: string): Uint8Array | undefined {
  const bytes = /^[\w+/=\s]+$/.test(text) ? Buffer.from(text, 'base64') : undefined
  return bytes && (isGzip(bytes) || markedType(bytes.toString()) !== undefined) ? bytes : undefined
}

const archive = z.array(
  z.union([
    z.string().transform((content) => ({ content })),
    z.looseObject({ content: z.union([z.string(), z.instanceof(Uint8Array)]).default('') }),
  ]),
)

function partsOfArchive(part: Part, text: string): readonly Part[] {
  const entries = archive.safeParse(orElse(() => parse(text, { logLevel: 'error' }) ?? [], undefined)).data
  if (entries === undefined)
    throw new RefusedPart(
      part,
      'is not a valid cloud-config-archive',
      'Write a YAML list whose items have `type` and `content`.',
    )
  return entries.map(({ content, ...rest }, index) => {
    const headers = Object.fromEntries(
      Object.entries(rest).map(([key, value]) => [key.toLowerCase(), String(value)]),
    )
    const bytes = Buffer.from(content)
    const type = headers['type'] ?? markedType(bytes.toString()) ?? 'text/cloud-config'
    return { name: nameOfPart(index, headers['filename']), type, bytes, headers }
  })
}

async function rendered(part: Part, text: string, { metaData, isDrive }: Unwrapping): Promise<string> {
  const { renderJinja } = await import('./jinja.ts')
  try {
    return `${renderJinja(text.replace(/^\s*## *template:.*\n?/i, '').replace(/\n$/, ''), metaData, isDrive)}\n`
  } catch (error) {
    const suggestion =
      'muster knows `ds.meta_data`, `v1.local_hostname`, `v1.instance_id` and `v1.public_ssh_keys`.'
    throw new RefusedPart(
      part,
      `is a Jinja template that cannot be rendered: ${messageOf(error)}`,
      suggestion,
    )
  }
}
