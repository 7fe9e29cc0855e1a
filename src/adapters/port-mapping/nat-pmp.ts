import { askGateway, type Gateway } from './gateway.ts'
import type { Lease, Router } from './router.ts'

// RFC 6886. Routers that speak its successor PCP usually answer these requests too.

const serverPort = 5_351
const opcodes = { address: 0, udp: 1, tcp: 2 } as const

/** By result code. */
const refusals = ['', 'unsupported version', 'not authorised', 'no uplink', 'out of ports', 'unsupported']

/** The gateway as a NAT-PMP server. Whether it is one shows at the first request. */
export function natPmpRouter(gateway: Gateway): Router {
  const ask = async (request: Buffer, signal: AbortSignal): Promise<Buffer> => {
    const read = (response: Buffer): Buffer | undefined =>
      isResponse(request, response) ? response : undefined
    const response = await askGateway(gateway, [[serverPort, gateway.address, request]], read, signal)
    const result = response.readUInt16BE(2)
    if (result !== 0) throw new Error(`refused: ${refusals[result] ?? `code ${result}`}`)
    return response
  }
  return {
    protocol: 'NAT-PMP',
    externalAddress: async (signal) =>
      (await ask(Buffer.of(0, opcodes.address), signal)).subarray(8, 12).join('.'),
    map: async (wanted, signal) => {
      const response = await ask(mapRequest(wanted), signal)
      return { ...wanted, externalPort: response.readUInt16BE(10), seconds: response.readUInt32BE(12) }
    },
    unmap: async (lease, signal) =>
      void (await ask(mapRequest({ ...lease, externalPort: 0, seconds: 0 }), signal)),
  }
}

function mapRequest({ transport, port, externalPort, seconds }: Lease): Buffer {
  const request = Buffer.alloc(12)
  request.writeUInt8(opcodes[transport], 1)
  request.writeUInt16BE(port, 4)
  request.writeUInt16BE(externalPort, 6)
  request.writeUInt32BE(seconds, 8)
  return request
}

/** Whether a datagram responds to this request, and is long enough for what it says. */
export function isResponse(request: Buffer, response: Buffer): boolean {
  const opcode = request.readUInt8(1)
  if (response.length < 4 || response[0] !== 0 || response[1] !== 128 + opcode) return false
  if (response.readUInt16BE(2) !== 0) return true
  if (opcode === opcodes.address) return response.length >= 12
  return response.length >= 16 && response.readUInt16BE(8) === request.readUInt16BE(4)
}
