import { closeSync } from 'node:fs'
import { errnoName, lastError, libc, setOption } from './libc.ts'
import { nativeBytes } from './native-bytes.ts'
import { encodeSocketAddress, familyNumber } from './socket-address.ts'

// sys/socket.h, netinet/in.h and netinet/tcp.h. The socket is closed on exec.
const sockStream = 1 | 0o2_000_000
const [solSocket, reuseAddress] = [1, 2]
const [ipProtoIpv6, ipv6Only] = [41, 26]
const [ipProtoTcp, tcpMaxSegment] = [6, 2]
/** With its headers, such a segment fits into the 1280 bytes that nearly every tunnel carries. */
const segmentBytes = 1_220

/**
 * Binds a TCP socket whose connections keep their packets small, in both directions. Unlike MTU probing, this needs no root.
 * The size is agreed in the handshake, so it must be set before the socket listens. Throws an error with the errno's `code`.
 */
export function bindClamped(port: number): number {
  const dualStack = libc().socket(familyNumber(6), sockStream, 0)
  const descriptor = dualStack < 0 ? libc().socket(familyNumber(4), sockStream, 0) : dualStack
  setOption(descriptor, ipProtoIpv6, ipv6Only, 0)
  setOption(descriptor, solSocket, reuseAddress, 1)
  setOption(descriptor, ipProtoTcp, tcpMaxSegment, segmentBytes)
  const address = encodeSocketAddress({ host: dualStack < 0 ? '0.0.0.0' : '::', port })!
  const name = nativeBytes(address.length)
  name.bytes.set(address)
  if (libc().bind(descriptor, name.address, address.length) === 0) return descriptor
  const code = errnoName(lastError())
  if (descriptor >= 0) closeSync(descriptor)
  throw Object.assign(new Error(`cannot bind TCP port ${port}: ${code}`), { code })
}
