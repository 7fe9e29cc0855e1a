import type { ExitCode } from '../../errors/index.ts'
import { labHostsMax } from '../../lab/addresses.ts'
import type { LabGoal } from '../../lab/observe.ts'
import { durationMs, usage, wholeNumber } from '../arguments.ts'
import { type Command, type Invocation, timeFlag } from '../command.ts'
import { imageKeyPath } from '../image-key.ts'
import { labNameFlag } from './lab-outcome.ts'
import { k3sOf, waitAndReport, waitFlags } from './lab.ts'

export const labRehearseCommand: Command = {
  path: ['lab', 'rehearse'],
  usesSite: true,
  summary: "Run this folder's site and its applications on this computer, apart from the real one",
  description: `Installs lab hosts from the ISO of \`muster iso\`, and boots its root file system in containers. Their network has no
way out. The machine \`laptop\` on it has a copy of the site folder: \`muster lab exec laptop -- bash\`. Needs Linux and
root. See docs/guides/rehearsing.md.`,
  flags: {
    nodes: {
      type: 'string',
      value: 'N',
      summary: 'number of hosts (default: as many as bootstrap the site)',
    },
    k3s: {
      type: 'string',
      value: 'PATH',
      summary: "a k3s binary, or a version to download (default: the ISO's, or else upstream Kubernetes)",
    },
    wait: { ...waitFlags.wait, default: 'ready' },
    timeout: timeFlag('15m', 'how long to wait'),
    ...labNameFlag,
  },
  examples: ['muster lab rehearse', 'muster lab rehearse --nodes 4 --name shop'],
  run: rehearse,
}

async function rehearse(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, site } = invocation
  if (site === undefined) throw usage('run this in a site folder (`muster init NAME`)')
  const { createLab } = await import('../../lab/lab.ts')
  const { rehearsalOf } = await import('../../lab/os/rehearsal.ts')
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  // Check the flag before anything is started.
  durationMs('timeout', flags.text('timeout') ?? '')
  const rehearsal = rehearsalOf(site, await imageKeyPath(invocation, false))
  const nodes = wholeNumber('nodes', flags.text('nodes') ?? String(rehearsal.machines), 1, labHostsMax)
  const k3s = (await k3sOf(invocation)) ?? (rehearsal.hasK3s ? '' : undefined)
  for (const key of rehearsal.leftOut) say(`${key} is left out: it needs the site's own hardware or network`)
  if (k3s === undefined) say('The ISO has no k3s, so the hosts run upstream Kubernetes.')
  say(`Installing ${nodes} ${nodes === 1 ? 'host' : 'hosts'} from ${rehearsal.iso}`)
  const lab = await createLab({
    name: flags.text('name') ?? 'default',
    nodes,
    rehearsal,
    config: rehearsal.config,
    say,
    ...(k3s === undefined ? { pods: true } : { k3s }),
  })
  const goal = flags.text('wait')
  return goal === 'none' ? 0 : waitAndReport(invocation, lab, goal as LabGoal)
}
