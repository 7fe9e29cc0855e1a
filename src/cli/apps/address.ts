import { applicationsText } from '../../terminal/applications-text.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import type { Invocation } from '../command.ts'

/** Says where the site's applications answer. Empty if the node does not tell. */
export async function addressLine(invocation: Invocation): Promise<string> {
  const client = await clientOf(invocation)
  const { applications } = (await client.status(optionsOf(invocation)).catch(() => undefined)) ?? {}
  if (applications === undefined) return ''
  const start =
    applications.urls.length > 0 ? 'Applications answer' : 'Ingresses and LoadBalancer Services will answer'
  return `${start} at ${applicationsText(applications)}\n`
}
