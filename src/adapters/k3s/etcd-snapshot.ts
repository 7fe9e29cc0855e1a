import { sendRequest } from '../../system/http.ts'

/** etcd sends a part every few milliseconds, even from a slow disk. */
const silence = { ms: 60_000, message: 'etcd stopped sending its snapshot' }

/** etcd's parts have 32 KiB. */
const lineLengthMax: number = 8 * 1_024 * 1_024

export interface SnapshotRequest {
  readonly url: string
  /** PEM. */
  readonly ca: string
  readonly cert: string
  readonly key: string
  readonly signal: AbortSignal
}

interface GatewayLine {
  readonly result?: { readonly blob?: string }
  readonly error?: { readonly message?: string }
}

/** Streams a snapshot from etcd's JSON gateway, which sends one line for each part. It ends with its own SHA-256. */
export async function* streamSnapshot(options: SnapshotRequest): AsyncGenerator<Uint8Array> {
  const response = await sendRequest({ ...options, method: 'POST', agent: false, silence, body: '{}' })
  try {
    if (response.statusCode !== 200)
      throw new Error(`etcd refused a snapshot with status ${response.statusCode}`)
    let rest = ''
    for await (const part of response.setEncoding('latin1') as AsyncIterable<string>) {
      const lines = part.split('\n')
      lines[0] = rest + lines[0]
      rest = lines.pop() ?? ''
      if (rest.length > lineLengthMax) throw new Error('etcd sent something other than a snapshot')
      for (const line of lines) yield partOf(line)
    }
    if (rest !== '') yield partOf(rest)
  } finally {
    response.destroy()
  }
}

function partOf(line: string): Uint8Array {
  const { result, error } = JSON.parse(line) as GatewayLine
  if (result === undefined) throw new Error(`etcd ended its snapshot: ${error?.message ?? 'no reason given'}`)
  return Buffer.from(result.blob ?? '', 'base64')
}
