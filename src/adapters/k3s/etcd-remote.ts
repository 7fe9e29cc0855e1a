import { once } from 'node:events'
import { connect, type IncomingHttpHeaders } from 'node:http2'
import { createConnection } from 'node:net'
import { encodeFields, grpcFrame } from '../../system/protobuf.ts'

// Requests to the etcd of another server. It speaks only gRPC: the JSON gateway of k3s listens on the loopback address.

/** PEM: the CA to check etcd with, and a client's certificate. */
export interface EtcdCredentials {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** Both take the id of a member. Only the leader hands over, and any voter promotes. */
type MemberMethod = 'Maintenance/MoveLeader' | 'Cluster/MemberPromote'

const clientPort = 2379
/** Either takes milliseconds. After this time etcd itself gives up a handover, if the new leader lags behind. */
const callTimeoutMs = 5_000

/** Resolves with undefined if etcd has done it, and with the reason otherwise. */
export function callEtcd(
  address: string,
  method: MemberMethod,
  memberId: bigint,
  credentials: EtcdCredentials,
): Promise<string | undefined> {
  const { promise, resolve } = Promise.withResolvers<string | undefined>()
  const timer = setTimeout(resolve, callTimeoutMs, 'etcd is not responding')
  const onError = ({ message }: Error): void => resolve(message)
  // A refusal has its status in the headers, and an answer in the trailers.
  const onStatus = ({ 'grpc-status': status, 'grpc-message': reason }: IncomingHttpHeaders): void => {
    if (status !== undefined) resolve(status === '0' ? undefined : String(reason))
  }
  const session = connect(`https://${address}:${clientPort}`, credentials).on('error', onError)
  session
    .request({
      ':method': 'POST',
      ':path': `/etcdserverpb.${method}`,
      'content-type': 'application/grpc',
      te: 'trailers',
    })
    .on('error', onError)
    .on('response', onStatus)
    .on('trailers', onStatus)
    .on('close', () => resolve('etcd closed the connection'))
    .resume()
    .end(grpcFrame(encodeFields([1, memberId])))
  return promise.finally(() => {
    clearTimeout(timer)
    session.destroy()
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
