import { promote } from '../../client/fleet/promote.ts'
import { listed } from '../../core/status/phrases.ts'
import { durationMs, usage } from '../arguments.ts'
import type { Invocation } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { fleetAccessOf } from './access.ts'

export async function promoteRelease(invocation: Invocation): Promise<void> {
  const { words, flags, terminal } = invocation
  const [from = '', to = ''] = words
  const time = flags.text('healthy-for') ?? ''
  // A bare 24 would be seconds.
  if (!/[a-z]$/.test(time)) throw usage('a promotion needs a time with a unit, such as --healthy-for 24h')
  const options = { from, to, healthyMs: durationMs('healthy-for', time), isDryRun: flags.isSet('dry-run') }
  const result = await promote(fleetAccessOf(invocation), options)
  const { release, sites, outcome, reference } = result
  const text =
    outcome === 'unchanged'
      ? `${to} already has ${release}.`
      : `${outcome === 'promoted' ? 'Promoted' : 'Would promote'} ${release} to ${to}, after ${time} of health at ${listed(sites)}.`
  await printResource(terminal, formatOf(invocation), result, () => `${text}\n${reference}\n`)
}
