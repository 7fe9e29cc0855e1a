import { connect } from 'node:tls'
import { kubeletPort } from './firewall-rules.ts'

/** It delays the failover from a dead node. */
const connectMs = 500

/** Whether a kubelet accepts connections. Nothing is asked; the handshake only keeps an error out of its log. */
export function kubeletAnswers(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port: kubeletPort, rejectUnauthorized: false, timeout: connectMs })
    socket
      .on('connect', () => resolve(true))
      .on('secureConnect', () => socket.resume().end())
      .on('timeout', () => socket.destroy())
      .on('error', () => socket.destroy())
      .on('close', () => resolve(false))
  })
}
