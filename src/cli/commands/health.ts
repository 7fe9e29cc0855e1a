import { apiVersion } from '../../api/resources.ts'
import type { HealthVerdict, TierVerdict } from '../../os/model/health.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { formatTable } from '../../terminal/table.ts'
import { rootOf, socketPathOf } from '../agent-access.ts'
import { durationMs, usage } from '../arguments.ts'
import { agentFlags, type Command, type Invocation, outputFlag } from '../command.ts'
import { formatOf, printResource } from '../render.ts'

export const healthCommand: Command = {
  path: ['health'],
  subject: 'machine',
  summary: 'Check whether this boot is as good as the machine was before the upgrade',
  description: `Checks three tiers: the machine itself, the network, k3s. Exit code 0 if all are good, 3 if one is not good yet.
With --wait, waits until all have been good for a while; exits with 1 if that takes too long, or with 3 if an outage
prevents a verdict. With --bless, then tells the boot loader that the running image is good, or records why not; an
image that is known to be good is not judged again. docs/machine.md lists what each tier needs.`,
  flags: {
    wait: { type: 'boolean', summary: 'wait until all is good, at most --timeout' },
    bless: { type: 'boolean', summary: 'tell the boot loader the result; only with --wait' },
    timeout: {
      type: 'string',
      value: 'TIME',
      default: '600',
      summary: 'longest wait, in seconds or as 10m',
    },
    ...outputFlag,
    ...agentFlags,
  },
  examples: ['muster health', 'muster health --wait --timeout 5m', 'muster health -o json'],
  run: health,
}

async function health(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, signal } = invocation
  const { awaitHealth, checkHealth, concludeTrial } = await import('../../os/boot/health.ts')
  const { readBoot } = await import('../../os/boot/machine.ts')
  const say = (line: string): void => void terminal.stderr.write(`muster health: ${line}\n`)
  const root = rootOf(invocation)
  if (readBoot(root) === undefined) {
    throw new MusterError('ERR_NOT_INSTALLED', { detail: 'it was not started from an image of muster' })
  }
  const request = { root, socketPath: socketPathOf(invocation), say }
  const bless = flags.isSet('bless')
  if (!flags.isSet('wait')) {
    if (bless) throw usage('--bless needs --wait: a single check proves little')
    const verdict = await checkHealth(request)
    await print(invocation, verdict)
    return verdict.verdict === 'good' ? 0 : 3
  }
  const timeoutMs = durationMs('timeout', flags.text('timeout') ?? '')
  const outcome = await awaitHealth(request, { timeoutMs, onlyOnTrial: bless, signal })
  if (outcome === undefined) {
    say('this image is known to be good')
    return 0
  }
  await print(invocation, outcome)
  const { end, awaited } = outcome
  // An interrupt is not a verdict: the machine shuts down for another reason. If nothing speaks against the image, this
  // boot does not count as one of its tries.
  const isTold = signal.aborted && end === 'open'
  if (isTold && outcome.verdict === 'waiting') return 3
  const isBlessed = bless && (await concludeTrial(root, outcome))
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
