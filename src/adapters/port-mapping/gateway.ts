import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'

/** The router of the IPv4 default route. No other address is ever asked or believed. */
export interface Gateway {
  readonly address: string
  /** This machine's address towards it. */
  readonly localAddress: string
}

/** Waits for a response, with the request sent again after each. RFC 6886 goes on for two minutes; routers are near. */
const waitsMs = [250, 500, 1_000, 1_500]

/** Undefined if there is no default route, or it has no gateway. */
export async function findGateway(): Promise<Gateway | undefined> {
  const address = gatewayIn(readFileSync('/proc/net/route', 'utf8'))
  if (address === undefined) return undefined
  const socket = createSocket('udp4')
  try {
    // This sends nothing.
    socket.connect(9, address)
    await once(socket, 'connect')
    return { address, localAddress: socket.address().address }
  } finally {
    socket.close()
  }
}

/** The gateway of the preferred default route in the text of /proc/net/route. */
export function gatewayIn(table: string): string | undefined {
  const [best] = table
    .split('\n')
    .map((line) => line.split(/\s+/))
    .map(([, destination, gateway = '', , , , metric, mask]) => ({ destination, gateway, metric, mask }))
    .filter(({ destination, mask }) => destination === '00000000' && mask === '00000000')
    .toSorted((a, b) => Number(a.metric) - Number(b.metric))
  if (best === undefined || best.gateway === '00000000') return undefined
  return [...Buffer.from(best.gateway, 'hex')].toReversed().join('.')
}

/** Sends a datagram to each target until `read` makes something of a datagram from the gateway. Rejects if it never does. */
export async function askGateway<Answer>(
  { address, localAddress }: Gateway,
  targets: readonly (readonly [port: number, address: string, request: Buffer])[],
  read: (response: Buffer) => Answer | undefined,
  signal: AbortSignal,
): Promise<Answer> {
  signal.throwIfAborted()
  const socket = createSocket('udp4')
  const { promise, resolve, reject } = Promise.withResolvers<Answer>()
  const onAbort = (): void => reject(signal.reason)
  let timer: NodeJS.Timeout | undefined
  const send = ([waitMs, ...later]: readonly number[]): void => {
    if (waitMs === undefined) return reject(new Error('no response'))
    // A request that cannot be sent counts as lost.
    for (const [port, to, request] of targets) socket.send(request, port, to, () => undefined)
    timer = setTimeout(() => send(later), waitMs)
  }
  signal.addEventListener('abort', onAbort)
  socket.on('error', reject).on('message', (response, from) => {
    const answer = from.address === address ? read(response) : undefined
    if (answer !== undefined) resolve(answer)
  })
  socket.bind(0, localAddress, () => send(waitsMs))
  try {
    return await promise
  } finally {
    signal.removeEventListener('abort', onAbort)
    clearTimeout(timer)
    socket.close()
  }
}
