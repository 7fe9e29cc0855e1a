import type { Socket } from 'node:dgram'

/** RFC 6762, section 17. */
const packetBytesMax = 9_000

/** Once packets have taken this much processor time without a rest, they are dropped for a while. */
const budgetMs = 500
const pauseMs = 1_500
/** Ordinary traffic stays far below this share of a processor. */
const freeShare = 0.05

/**
 * Drops packets before the socket's present listeners get them, so that no device on the LAN can stall this process.
 * Compressed names can make a packet a thousand times as slow to decode as an ordinary one.
 */
export function limitMdns(socket: Socket): void {
  const listeners = socket.listeners('message')
  let [usedMs, countedAt] = [0, 0]
  socket.removeAllListeners('message').on('message', (bytes, from) => {
    const now = performance.now()
    if (bytes.length > packetBytesMax || now < countedAt) return
    const before = process.threadCpuUsage()
    for (const listener of listeners) listener(bytes, from)
    const { user, system } = process.threadCpuUsage(before)
    usedMs = Math.max(0, usedMs - freeShare * (now - countedAt)) + (user + system) / 1_000
    countedAt = now
    if (usedMs > budgetMs) [usedMs, countedAt] = [0, performance.now() + pauseMs]
  })
}
