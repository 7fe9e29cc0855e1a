import { once } from 'node:events'
import { connect } from 'node:http2'
import { createConnection } from 'node:net'
import { encodeFields, grpcFrame } from '../../system/protobuf.ts'

/** A change of etcd's leader. */
export interface LeaderMove {
  /** Client URL of the current leader, the only member that can transfer leadership. */
  readonly leaderUrl: string
  readonly newLeader: bigint
  /** PEM: the CA to check the leader with, and a client's certificate. */
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** Handing over takes milliseconds. After this time etcd itself gives up, if the new leader lags behind. */
const moveTimeoutMs = 5_000

/**
 * Asks etcd's leader to hand over. Resolves once it has answered, failed or timed out. Other machines can be asked only
 * by gRPC: the JSON gateway of k3s listens only on the loopback address.
 */
export async function moveLeader({ leaderUrl, newLeader, ca, cert, key }: LeaderMove): Promise<void> {
  await new Promise<void>((resolve) => {
    const session = connect(leaderUrl, { ca, cert, key })
    const timer = setTimeout(() => session.destroy(), moveTimeoutMs)
    // 'close' follows in any case, and is enough.
    session.on('error', () => undefined)
    session.on('close', () => {
      clearTimeout(timer)
      resolve()
    })
    const call = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.Maintenance/MoveLeader',
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    call.on('error', () => undefined)
    call.on('close', () => session.destroy())
    call.resume()
    // MoveLeaderRequest { uint64 targetID = 1 }
    call.end(grpcFrame(encodeFields([1, newLeader])))
  })
}

const peerPort = 2380
const connectTimeoutMs = 2_000

/** Resolves if etcd listens at this address, and rejects otherwise. */
export async function acceptsPeers(address: string): Promise<void> {
  const socket = createConnection({ host: address, port: peerPort })
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(connectTimeoutMs) })
  } finally {
    socket.destroy()
  }
}
