import { apiVersion } from '../../api/resources.ts'
import type { HealthVerdict, TierVerdict } from '../../os/model/health.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { formatTable } from '../../terminal/table.ts'
import { rootOf, socketPathOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag, timeFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const healthCommand: Command = {
  path: ['health'],
  isPerNode: true,
  subject: 'machine',
  summary: 'Check whether this boot is as healthy as the machine was before the upgrade',
  description: `Checks three tiers: the machine, the network and k3s. The exit code is 0 if all are healthy, and 3 if one is not yet.
--wait waits until all have stayed healthy for a while; it exits with 1 on a timeout, or with 3 if an outage prevents a
verdict. --bless then marks the running image as good in the boot loader, or records why it is not; an image that is
already marked as good is not checked again. docs/reference/machine.md lists the checks of each tier.`,
  flags: {
    wait: { type: 'boolean', summary: 'wait until every tier is healthy, at most for --timeout' },
    bless: { type: 'boolean', summary: 'report the result to the boot loader; needs --wait' },
    timeout: timeFlag('600', 'how long to wait, in seconds or as 10m'),
    ...outputFlag,
    ...agentFlags,
  },
  examples: [
    'muster health --host edge-3',
    'muster health --wait --timeout 5m --host edge-3',
    'muster health -o json --host edge-3',
  ],
  run: health,
}

async function health(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, signal } = invocation
  const { awaitHealth, checkHealth, concludeTrial } = await import('../../os/boot/health.ts')
  const { readBoot } = await import('../../os/boot/machine.ts')
  const say = (line: string): void => void terminal.stderr.write(`muster health: ${line}\n`)
  const root = rootOf(invocation)
  if (readBoot(root) === undefined) {
    throw new MusterError('ERR_NOT_INSTALLED', { detail: 'it did not boot from a muster image' })
  }
  const request = { root, socketPath: socketPathOf(invocation), say }
  const bless = flags.isSet('bless')
  if (!flags.isSet('wait')) {
    if (bless) throw usage('--bless needs --wait: a single check is not enough to mark an image as good')
    const verdict = await checkHealth(request)
    await print(invocation, verdict)
    return verdict.verdict === 'good' ? 0 : 3
  }
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
  const installLoader = async (): Promise<void> => {
    const { upgradeLoader } = await import('../../os/install/upgrade-loader.ts')
    const { retireKeysOfMachine } = await import('../../os/install/retire-keys.ts')
    for (const note of [...(await upgradeLoader(root)), ...(await retireKeysOfMachine(root))]) say(note)
  }
  const outcome = await awaitHealth(request, { timeoutMs, onlyOnTrial: bless, signal })
  if (outcome === undefined) {
    await installLoader()
    say('this image is known to be good')
    return 0
  }
  await print(invocation, outcome)
  const { end, awaited } = outcome
  // An interrupt is not a verdict: the machine shuts down for another reason. Unless a check has failed, this
  // boot does not count as one of the image's attempts.
  const isInterrupted = signal.aborted && end === 'open'
  if (isInterrupted && outcome.verdict === 'waiting') return 3
  const isBlessed = bless && (await concludeTrial(root, outcome))
  if (isBlessed) await installLoader()
  if (end === 'good') say(`this boot is good${isBlessed ? ', and so is its image' : ''}`)
  else say(end === 'bad' ? `this boot is not good: ${awaited}` : `this boot cannot be judged yet: ${awaited}`)
  return ({ good: 0, bad: 1, open: 3 } as const)[end]
}

async function print(invocation: Invocation, { verdict, tiers, awaited }: HealthVerdict): Promise<void> {
  const resource = { apiVersion, kind: 'MachineHealth', verdict, tiers, awaited } as const
  await printResource(invocation.terminal, formatOf(invocation), resource, (view) =>
    formatTable<TierVerdict>(
      [
        { title: 'TIER', of: ({ tier }) => tier },
        { title: 'STATE', of: ({ state }) => state },
        { title: 'WHY', of: ({ reasons }) => reasons.join('; ') },
      ],
      tiers,
      view,
    ),
  )
}
