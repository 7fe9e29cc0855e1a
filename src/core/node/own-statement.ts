import { shortId } from '../model/ids.ts'
import type { Statement } from '../model/statement.ts'

/** A statement of this node, without the fields that are the same in all statements of a cluster. */
export type OwnStatement = Statement extends infer Each
  ? Each extends { readonly clusterId: string }
    ? Omit<Each, 'networkId' | 'epoch' | 'clusterId'>
    : never
  : never

const cannotJoinText = 'this machine cannot join the control plane: asking for another one'

/** What a node says in a statement, as a line of its log. */
export function describeStatement(word: OwnStatement): string {
  switch (word.kind) {
    case 'initialised':
      return `the first server of grant ${word.grant} runs: the others may join`
    case 'ready':
      return `etcd has all ${word.members.length} servers of grant ${word.grant} as voters`
    case 'stalled':
      return `no progress of the initialiser of grant ${word.grant}: asking for another team`
    case 'dead':
      return `nothing was heard of ${shortId(word.subject)} for too long`
    case 'members':
      return `etcd lists ${word.members.length} members`
    case 'lost':
      return word.memberId === ''
        ? cannotJoinText
        : `the data of etcd member ${word.memberId} is gone from this machine`
    case 'cannot-join':
      return cannotJoinText
    case 'moved':
      return 'this key woke up on other hardware: asking the voters whether they hear the original'
    case 'silent':
      return `of ${shortId(word.subject)} only the start that asked was heard for long enough`
    case 'keep':
      return `order: ${shortId(word.subject)} keeps its key`
    case 'remove':
      return `order: ${shortId(word.subject)} is gone for good`
    case 'access':
      return `order ${word.serial}: change who may come in`
    case 'rollout':
      return `order ${word.serial}: ${[word.image, word.config].flatMap((one) => one?.version ?? []).join(' and ') || 'nothing'} for all machines`
    case 'turn-over':
      return word.fault === ''
        ? 'the roll-out need not wait for this machine any more'
        : `this machine went back to what it had: ${word.fault}`
    case 'ban':
      return `order: ${word.subjects.map(shortId).join(', ')} out at once and for good`
    case 'spec':
      return `order ${word.serial}: change the spec`
  }
}
