import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { EtcdAlarm } from '../../core/k3s/types.ts'
import type { EtcdMember } from '../../core/model/member.ts'
import type { EtcdSnapshot } from '../../core/ports.ts'
import { readPolled } from '../../system/polled-files.ts'
import { acceptsPeers, callEtcd, type EtcdCredentials } from './etcd-remote.ts'
import { streamSnapshot } from './etcd-snapshot.ts'
import type { K3sLayout } from './layout.ts'
import type { HttpsResponse } from './local-https.ts'
import { askLocal } from './local-https.ts'

/** k3s' HTTP listener of etcd, which serves the JSON gateway (k3s pkg/etcd, `--listen-client-http-urls`). */
const gatewayPort = 2382
/** A learner that has just started needs a moment to catch up. */
const catchUp = { tries: 10, pauseMs: 200 }

/** etcd of this machine through its JSON gateway, with k3s' own client certificate. */
export class EtcdGateway {
  readonly #layout: K3sLayout
  readonly #base: string

  constructor(layout: K3sLayout, loopback: string) {
    this.#layout = layout
    this.#base = `https://${loopback}:${gatewayPort}/v3`
  }

  /**
   * The member list after a linearizable read. The read waits until this member has applied everything that a quorum
   * had committed, so the list is at least as new. Undefined without a quorum, on a learner, or if etcd does not
   * answer. (etcd 3.4 does not know the field `linearizable` of the list itself.)
   */
  async members(): Promise<readonly EtcdMember[] | undefined> {
    const read = await this.#post('/kv/range', { key: 'AA==' })
    if (read?.status !== 200) return undefined
    const answer = await this.#post('/cluster/member/list', {})
    return answer?.status === 200 ? parseMembers(answer.body) : undefined
  }

  /** Any answer to a request that needs no quorum. */
  ping(): Promise<HttpsResponse | undefined> {
    return this.#post('/maintenance/status', {})
  }

  /** A snapshot after a linearizable read, so that it has every acknowledged write. Undefined without a quorum. */
  async snapshot(signal: AbortSignal): Promise<EtcdSnapshot | undefined> {
    const read = await this.#post('/kv/range', { key: 'AA==' })
    const credentials = await this.#credentials()
    if (read?.status !== 200 || credentials === undefined) return undefined
    const { header } = JSON.parse(read.body) as { readonly header?: { readonly revision?: string } }
    const parts = streamSnapshot({ url: `${this.#base}/maintenance/snapshot`, signal, ...credentials })
    return { revision: Number(header?.revision ?? 0), parts }
  }

  /**
   * The alarms of all members; undefined if etcd does not answer. They are read from the status, because listing them is
   * a write to etcd's log, and needs a quorum.
   */
  async alarms(): Promise<readonly EtcdAlarm[] | undefined> {
    const status = await this.#status()
    return status === undefined ? undefined : (status.errors ?? []).flatMap(parseAlarm)
  }

  /**
   * If this machine's member leads etcd, makes another voter the leader. Call it before a planned restart: otherwise
   * nothing can be written until etcd elects a new leader. Never throws: a failure costs only that election.
   * @param to addresses of the members that may become the leader; omitted: any
   */
  async handOver(to?: readonly string[]): Promise<void> {
    await this.#handOver(to).catch(() => undefined)
  }

  async #handOver(to: readonly string[] | undefined): Promise<void> {
    const { leader, header } = (await this.#status()) ?? {}
    if (leader === undefined || leader !== header?.member_id) return
    const own = BigInt(leader).toString(16)
    const voters = ((await this.members()) ?? []).filter(
      ({ id, learner, address }) => id !== own && !learner && (to?.includes(address) ?? true),
    )
    // etcd refuses writes while it waits for its successor, so that one must be up. Rejects if none is.
    const { id } = await Promise.any(voters.map((voter) => acceptsPeers(voter.address).then(() => voter)))
    await this.#post('/maintenance/transfer-leadership', { targetID: BigInt(`0x${id}`).toString() })
  }

  /** The id of this machine's member, if it is a learner and hears its leader. */
  async learner(): Promise<bigint | undefined> {
    const { isLearner, leader, header } = (await this.#status()) ?? {}
    return isLearner === true && leader !== undefined ? BigInt(header?.member_id ?? 0) : undefined
  }

  /**
   * Asks these servers to promote this machine's member, each time right after it has answered as a learner. Resolves
   * with the reason of a refusal, or undefined once no learner runs here.
   */
  async promote(servers: readonly string[]): Promise<string | undefined> {
    let refusal = 'there is no other server'
    for (const server of servers) {
      for (let tries = 0; tries < catchUp.tries; tries += 1) {
        const [id, credentials] = await Promise.all([this.learner(), this.#credentials()])
        if (id === undefined || credentials === undefined) return undefined
        const reason = await callEtcd(server, 'Cluster/MemberPromote', id, credentials)
        if (reason === undefined) return undefined
        refusal = `${server}: ${reason}`
        // Also the start of the refusal for a voter, whose promotion this member has not heard of yet.
        if (!reason.includes('can only promote a learner')) break
        await sleep(catchUp.pauseMs)
      }
    }
    return refusal
  }

  /** Removes a member by its hexadecimal id. Resolves with the reason of a refusal, or undefined once it is gone. */
  async remove(memberId: string): Promise<string | undefined> {
    await this.#takeOverFrom(memberId).catch(() => undefined)
    const answer = await this.#post('/cluster/member/remove', { ID: BigInt(`0x${memberId}`).toString() })
    if (answer === undefined) return 'etcd is not responding'
    if (answer.status === 200 || answer.body.includes('member not found')) return undefined
    return answer.body.trim()
  }

  /**
   * If the member to be removed leads etcd, makes this machine's member the leader. Otherwise nothing could be written
   * until etcd elects a new leader, which takes 5 to 10 seconds. If this fails, the member can still be removed.
   */
  async #takeOverFrom(memberId: string): Promise<void> {
    const { leader = '0', header } = (await this.#status()) ?? {}
    if (BigInt(leader).toString(16) !== memberId || header?.member_id === undefined) return
    const address = (await this.members())?.find(({ id }) => id === memberId)?.address
    const credentials = await this.#credentials()
    if (address === undefined || credentials === undefined) return
    await callEtcd(address, 'Maintenance/MoveLeader', BigInt(header.member_id), credentials)
    // A new leader refuses to change the members until it has applied its log. A read waits for that.
    await this.members()
  }

  async #status(): Promise<GatewayStatus | undefined> {
    const answer = await this.#post('/maintenance/status', {})
    return answer?.status === 200 ? (JSON.parse(answer.body) as GatewayStatus) : undefined
  }

  async #post(path: string, body: object): Promise<HttpsResponse | undefined> {
    const credentials = await this.#credentials()
    if (credentials === undefined) return undefined
    const url = `${this.#base}${path}`
    const isPoll = ['/kv/range', '/cluster/member/list', '/maintenance/status'].includes(path)
    return askLocal({ url, method: 'POST', isPoll, body: JSON.stringify(body), ...credentials })
  }

  async #credentials(): Promise<EtcdCredentials | undefined> {
    const directory = join(this.#layout.tls, 'etcd')
    const [ca, cert, key] = await Promise.all(
      ['server-ca.crt', 'client.crt', 'client.key'].map((name) => readPolled(join(directory, name))),
    )
    return ca === undefined || cert === undefined || key === undefined ? undefined : { ca, cert, key }
  }
}

/** Reads a member list of the JSON gateway, which writes ids as decimal text and omits false and empty fields. */
function parseMembers(body: string): readonly EtcdMember[] | undefined {
  const parsed = JSON.parse(body) as { readonly members?: readonly GatewayMember[] }
  if (!Array.isArray(parsed.members)) return undefined
  return (parsed.members as readonly GatewayMember[])
    .map((member) => ({
      id: BigInt(member.ID ?? '0').toString(16),
      name: member.name ?? '',
      address: new URL(member.peerURLs?.[0] ?? 'https://invalid').hostname.replaceAll(/[[\]]/g, ''),
      learner: member.isLearner === true,
    }))
    .toSorted((a, b) => (a.id < b.id ? -1 : 1))
}

/** Reads `memberID:123 alarm:NOSPACE`. The status has other errors too. */
function parseAlarm(text: string): readonly EtcdAlarm[] {
  const [, id = '0', kind] = /^(?:memberID:(\d+) +)?alarm:(\w+)/.exec(text) ?? []
  return kind === 'NOSPACE' || kind === 'CORRUPT' ? [{ kind, memberId: BigInt(id).toString(16) }] : []
}

interface GatewayStatus {
  readonly header?: { readonly member_id?: string }
  /** Omitted while there is no leader. */
  readonly leader?: string
  readonly isLearner?: boolean
  readonly errors?: readonly string[]
}

interface GatewayMember {
  readonly ID?: string
  readonly name?: string
  readonly peerURLs?: readonly string[]
  readonly isLearner?: boolean
}
