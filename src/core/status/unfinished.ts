import { accessOf } from '../model/access.ts'
import { shortId } from '../model/ids.ts'
import type { PlanBody } from '../model/plan.ts'
import { assignmentOf } from '../model/plan.ts'
import type { Statement } from '../model/statement.ts'
import { waitFor, type WaitingDraft } from './condition-log.ts'
import { listed } from './phrases.ts'
import type { StatusInput } from './types.ts'

/** Names the signed requests that this node holds, and that no plan has applied yet. */
export function unfinishedRequests({ plan, statements = [] }: StatusInput): readonly WaitingDraft[] {
  const body = plan?.plan.body
  const names = statements.flatMap(({ statement }) => (body === undefined ? [] : describe(statement, body)))
  if (names.length === 0) return []
  const message = `Waiting for the voters to apply ${listed([...new Set(names)])}. If this lasts, run that command again.`
  return [waitFor('request', message)]
}

function describe(statement: Statement, body: PlanBody): readonly string[] {
  const nameOf = (id: string): string => assignmentOf(body, id)?.name ?? shortId(id)
  switch (statement.kind) {
    case 'access': {
      const { operators, secret } = accessOf(body)
      const removed = operators.filter((key) => !statement.operators.includes(key))
      const revocations = [
        ...(statement.secret === secret ? [] : ['a token rotation (the old token is still valid)']),
        ...removed.map((key) => `the removal of operator key ${key.slice(0, 12)}`),
      ]
      return revocations.length > 0 ? revocations : ['a change of access']
    }
    case 'ban':
      return [`the ban of ${listed(statement.subjects.map(nameOf))}`]
    case 'remove':
      return [`the removal of ${nameOf(statement.subject)}`]
    case 'spec':
      return ['a change of the cluster settings']
    case 'rollout':
      return ['a rollout request']
    case 'epoch':
      return ['a restore or recovery']
    case 'heal':
      return ['a heal']
    default:
      return []
  }
}
