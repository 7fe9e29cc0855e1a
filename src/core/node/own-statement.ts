import { shortId } from '../model/ids.ts'
import type { Statement } from '../model/statement.ts'

/** A statement of this node, without the fields that are the same in all statements of a cluster. */
export type OwnStatement = Statement extends infer Each
  ? Each extends { readonly clusterId: string }
    ? Omit<Each, 'networkId' | 'epoch' | 'clusterId'>
    : never
  : never

const cannotJoinText = 'this node cannot join the control plane: requesting a replacement'

/** A statement of this node as a log message. */
export function describeStatement(word: OwnStatement): string {
  switch (word.kind) {
    case 'initialised':
      return 'the first server is running: the other initial servers may join'
    case 'ready':
      return `all ${word.members.length} initial servers are voting members of etcd`
    case 'stalled':
      return 'the first server makes no progress: requesting another one'
    case 'dead':
      return `${shortId(word.subject)} has been unreachable for too long`
    case 'members':
      return `etcd lists ${word.members.length} members`
    case 'lost':
      return word.memberId === ''
        ? cannotJoinText
        : `the data of etcd member ${word.memberId} is gone from this machine`
    case 'cannot-join':
      return cannotJoinText
    case 'moved':
      return "this node's key is on different hardware: asking the voters whether the original machine is online"
    case 'silent':
      return `no other machine has used the key of ${shortId(word.subject)} for long enough`
    case 'keep':
      return `signed request: ${shortId(word.subject)} keeps its key`
    case 'remove':
      return `signed request: remove ${shortId(word.subject)}`
    case 'access':
      return `signed request ${word.serial}: change the access settings`
    case 'rollout':
      return `signed request ${word.serial}: roll out ${[word.image, word.config].flatMap((one) => one?.version ?? []).join(' and ') || 'nothing'}`
    case 'turn-over':
      return word.fault === ''
        ? 'the rollout no longer needs to wait for this node'
        : `this node rolled back: ${word.fault}`
    case 'ban':
      return `signed request: ban ${word.subjects.map(shortId).join(', ')}`
    case 'spec':
      return `signed request ${word.serial}: change the spec`
  }
}
