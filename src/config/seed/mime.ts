import { buffer } from 'node:stream/consumers'
import { Splitter, type SplitterChunk } from '@zone-eu/mailsplit'
import { nameOfPart, type Part, RefusedPart } from './part.ts'

type Node = Extract<SplitterChunk, { type: 'node' }>

/** The leaves of a MIME message, without their transfer encoding. Throws RefusedPart. */
export async function partsOfMime(message: Part): Promise<readonly Part[]> {
  const bodies = new Map<Node, Buffer[]>()
  for await (const chunk of new Splitter().end(message.bytes) as AsyncIterable<SplitterChunk>) {
    if (chunk.type === 'node' && !chunk.multipart) bodies.set(chunk, [])
    if (chunk.type === 'body') bodies.get(chunk.node)?.push(chunk.value)
  }
  if (bodies.size === 0) {
    const suggestion = 'Check that its `boundary` is the line between the parts.'
    throw new RefusedPart(message, 'is a MIME message without parts', suggestion)
  }
  return Promise.all([...bodies].map(([node, body], index) => partOf(node, Buffer.concat(body), index)))
}

async function partOf(node: Node, body: Buffer, index: number): Promise<Part> {
  const decoder = node.getDecoder()
  decoder.end(body)
  const { headers } = node
  const fields = headers ? headers.getList().map(({ key }) => [key, headers.getFirst(key)] as const) : []
  const given = Object.fromEntries(fields)
  return {
    name: nameOfPart(index, node.filename),
    // Without the header, the library guesses from the file name, and cloud-init from the first line.
    type: ('content-type' in given && node.contentType) || undefined,
    bytes: await buffer(decoder),
    headers: given,
  }
}
