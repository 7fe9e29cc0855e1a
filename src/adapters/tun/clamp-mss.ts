import type { Server } from 'node:net'
import { setOption } from './libc.ts'

// netinet/tcp.h
const [ipProtoTcp, tcpMaxSegment] = [6, 2]
/** With its headers, such a segment fits into the 1280 bytes that nearly every tunnel carries. */
const segmentBytes = 1_220

/** Keeps the packets of a listening server's connections small, in both directions. Unlike MTU probing, this needs no root. */
export function clampMss(server: Server): void {
  const { fd } = Reflect.get(server, '_handle') as { readonly fd: number }
  setOption(fd, ipProtoTcp, tcpMaxSegment, segmentBytes)
}
