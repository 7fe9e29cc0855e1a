import type { StatusResource } from '../../api/resources.ts'
import { ask } from '../agent-access.ts'
import type { Invocation } from '../command.ts'

/** What to print in place of a promise while no majority of the voters can apply a request; undefined: there is one. */
export async function noMajorityText(invocation: Invocation): Promise<string | undefined> {
  const { conditions } = await ask<StatusResource>(invocation, '/v1/status')
  const lost = conditions.find(({ type, status }) => type === 'VotersQuorum' && status === 'false')
  if (lost === undefined) return undefined
  return `Not applied: the request takes effect only if a majority of the voters comes back. ${lost.message}\n${lost.hint}`
}
