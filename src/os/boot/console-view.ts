import type { MemberItem, StatusResource } from '../../api/resources.ts'
import { memberRows } from '../../site-view/members.ts'
import { nodeTable, overviewOf, plainLine } from '../../site-view/screen.ts'
import type { SiteView } from '../../site-view/view.ts'
import { applicationsText } from '../../terminal/applications-text.ts'
import { roleText } from '../../terminal/role-text.ts'
import { waitingLabel } from '../../core/status/phrases.ts'
import { isBehind, ownRolloutText } from '../../core/status/rollout-machine.ts'
import { isReady } from '../../core/model/readiness.ts'
import type { ErasableDisk } from '../../core/model/installer.ts'
import { erasableText, expectedAnswer } from '../../core/model/installer.ts'
import type { MachineFacts } from './machine.ts'

/** Everything that the screen shows, as plain data of one moment. */
export interface ConsoleView {
  readonly facts: MachineFacts
  /** Version of muster. */
  readonly version: string
  /** Partition of the running image, for example `muster-a`; empty: not on a disk. */
  readonly partition: string
  /** Addresses of the machine's own links, for example `eth0 192.0.2.7`. */
  readonly addresses: readonly string[]
  /** State of the wireless cards, if Wi-Fi is configured. */
  readonly wifi?: string
  /** Status of the agent; undefined if it does not answer. */
  readonly agent: StatusResource | undefined
  /** The nodes of its cluster, once that is active. */
  readonly members?: readonly MemberItem[] | undefined
  /** The dashboard, in place of `members` and of the machine's ids. */
  readonly site?: SiteView | undefined
  /** Fingerprint that tells machines with one image apart before they have a key; empty: none. */
  readonly fingerprint: string
  /** How far an installation is; undefined: there is none. */
  readonly install: InstallProgress | undefined
  /** Partitions that are not mounted, one sentence each. */
  readonly missing: readonly string[]
  /** Errors of the machine's own configuration. */
  readonly errors: readonly string[]
}

/** Progress that the installer writes. */
export interface InstallProgress {
  readonly title: string
  readonly number: number
  readonly of: number
  /** Bytes that this step has moved. */
  readonly bytes?: number | undefined
  /** Why the installation has stopped, and how to go on. */
  readonly error?: string | undefined
  readonly hint?: string | undefined
  /** It waits until the owner gives up one of these. */
  readonly erasable?: readonly ErasableDisk[] | undefined
  /** What was installed, and what comes next. */
  readonly result?: string | undefined
}

const labelColumns = 12
/** Size of the smallest screen. A larger one is filled from its top left corner. */
const columns = 80
const rows = 25

/**
 * The screen as 24 lines of at most 79 characters: a line feed in the last row, or a character in the last column,
 * would scroll it. It needs no colours and works in any encoding.
 */
export function consoleScreen(view: ConsoleView, typed = ''): readonly string[] {
  const { facts, agent, install } = view
  const rule = '-'.repeat(columns - 1)
  const lines: string[] = [
    spread(facts.hostname === '' ? 'muster' : facts.hostname, `muster ${view.version}`),
    rule,
    ...field('system', systemLine(view)),
    ...field('addresses', view.addresses.length === 0 ? 'none yet' : view.addresses.join(', ')),
    ...(agent?.applications?.urls.length ? field('serves', applicationsText(agent.applications, 2)) : []),
    ...(view.wifi ? field('wi-fi', view.wifi) : []),
    ...(view.site ? [] : field('machine', machineLine(view))),
    ...view.missing.flatMap((sentence) => field('disk', sentence)),
  ]
  if (install !== undefined) lines.push('', ...installLines(install))
  if (view.site) lines.push(...agentLines(agent, true))
  else if (facts.mode === 'installed' || facts.mode === 'none') lines.push('', ...agentLines(agent))
  else if (install === undefined && facts.mode === 'live') lines.push('', ...field('install', 'not started'))
  else if (facts.mode === 'recovery')
    lines.push('', ...field('to repair', 'muster upgrade --source dir:DIRECTORY reinstalls an image'))
  if (view.errors.length > 0) {
    lines.push(
      '',
      ...field('errors', `${view.errors.length} in the configuration; see muster machine status`),
    )
    for (const error of view.errors.slice(0, 3)) lines.push(...field('', error).slice(0, 2))
  }
  const foot = [rule, ...footLines(view, typed)]
  const room = rows - 1 - foot.length
  // The site gets only the rows that the machine itself does not need.
  const site = view.site
    ? overviewOf(view.site, columns - 1, room - lines.length - 1)
    : nodeTable(memberRows(view.members ?? []), columns - 1, room - lines.length - 1)
  if (site.length > 1) lines.push(view.site ? rule : '', ...site.map((line) => plainLine(line, columns - 1)))
  const shown = lines.length <= room ? lines : [...lines.slice(0, room - 1), '...']
  return [...shown, ...Array.from({ length: room - shown.length }, () => ''), ...foot].map((line) =>
    line.slice(0),
  )
}

function footLines({ facts, install }: ConsoleView, typed: string): readonly string[] {
  if (install?.erasable !== undefined)
    return [
      'Nothing has been written. To keep the data, power off. To ERASE it and install:',
      ...field('either', `run in the site folder: muster install confirm ${facts.hostname}`),
      ...field('or', `type ${expectedAnswer(install.erasable)} here and press Enter: ${typed}_`),
    ]
  if (facts.mode === 'live')
    return ['To follow this from your computer, in the site folder: muster kubeconfig --wait']
  return ['Log in over SSH (with a password also Alt+F2). Then: muster status, muster why']
}

function systemLine({ facts, partition }: ConsoleView): string {
  const image = [facts.imageVersion, facts.imageId.slice(0, 12)].filter(Boolean).join(' ')
  const mode = {
    installed: `installed${partition === '' ? '' : `, from ${partition}`}`,
    live: 'live, from install media: changes are lost on reboot',
    recovery: 'recovery: no installed image boots',
    none: 'not a muster image',
  }[facts.mode]
  return image === '' ? mode : `${mode}, image ${image}`
}

function machineLine({ facts, fingerprint, agent }: ConsoleView): string {
  // An agent that waits to be let in names the fingerprint of its key: two on one screen would be mistaken.
  const isShown = fingerprint !== '' && agent === undefined
  return (
    [facts.machineId, ...(isShown ? [`fingerprint ${fingerprint}`] : [])].filter(Boolean).join(', ') ||
    'no id yet'
  )
}

function installLines(install: InstallProgress): readonly string[] {
  if (install.error !== undefined)
    return [
      ...field('install', `stopped: ${install.error}`),
      ...(install.erasable ?? []).flatMap((disk, index) => field(`disk ${index + 1}`, erasableText(disk))),
      ...field('to go on', install.hint ?? ''),
    ]
  if (install.result !== undefined) return field('install', install.result)
  const width = 30
  const done = Math.round((width * Math.max(install.number - 1, 0)) / Math.max(install.of, 1))
  const bytes = install.bytes === undefined ? '' : `, ${Math.round(install.bytes / 1_048_576)} MiB`
  return [
    ...field(
      'install',
      `[${'#'.repeat(done)}${'.'.repeat(width - done)}] step ${install.number} of ${install.of}`,
    ),
    ...field('', `${install.title}${bytes}`),
  ]
}

function agentLines(agent: StatusResource | undefined, isBrief = false): readonly string[] {
  if (agent === undefined) return field('agent', 'not responding; see systemctl status muster')
  const { assignment, plan, members, waiting, rollout } = agent
  const role =
    assignment === null ? 'none yet' : `${roleText(assignment)} ${assignment.name}, ${assignment.address4}`
  const cluster =
    plan === null ? 'none yet' : `${plan.clusterId.slice(0, 12)}, plan ${plan.generation} (${plan.phase})`
  const wait = waiting[0]
  return [
    ...(isBrief ? [] : field('node', agent.nodeId)),
    ...(isBrief ? [] : field('phase', `${agent.phase}${agent.note === '' ? '' : `: ${agent.note}`}`)),
    ...field('role', role),
    ...(isBrief ? [] : field('cluster', `${cluster}; ${members.alive} of ${members.known} nodes online`)),
    ...(isBehind(rollout) ? field('rollout', ownRolloutText(rollout)) : []),
    ...field('USB stick', conditionText(agent, 'UsbStick')),
    ...field('apps', isBrief ? '' : conditionText(agent, 'ApplicationsCurrent')).slice(0, 3),
    ...(wait === undefined
      ? field('waits for', isBrief ? '' : 'nothing')
      : field('waits for', `${waitingLabel(wait)} ${wait.have}/${wait.need}: ${wait.message}`)),
  ]
}

function conditionText(agent: StatusResource | undefined, type: string): string {
  return agent?.conditions.find((each) => each.type === type)?.message ?? ''
}

/** A label and its text, wrapped at spaces. Continuation lines begin under the text. */
function field(label: string, text: string): readonly string[] {
  const width = columns - 1 - labelColumns
  const lines: string[] = []
  let line = ''
  for (const word of printable(text)
    .split(' ')
    .flatMap((each) => splitWord(each, width))) {
    if (line === '') line = word
    else if (line.length + 1 + word.length <= width) line = `${line} ${word}`
    else {
      lines.push(line)
      line = word
    }
  }
  if (line !== '') lines.push(line)
  return lines.map((each, index) => `${(index === 0 ? label : '').padEnd(labelColumns)}${each}`)
}

function splitWord(word: string, width: number): readonly string[] {
  return word.length <= width ? [word] : (word.match(new RegExp(`.{1,${width}}`, 'g')) ?? [])
}

/** Keeps only printable ASCII: names and messages from other machines must not move the cursor. */
function printable(text: string): string {
  return text.replaceAll(/[^\x20-\x7e]+/g, (part) => (/^\s+$/.test(part) ? ' ' : '?'))
}

function spread(left: string, right: string): string {
  const title = printable(left)
  return `${title}${' '.repeat(Math.max(columns - 1 - title.length - right.length, 1))}${right}`
}

/** What has changed, as lines for a log. Each line is complete by itself. */
export function consoleMarkers(before: ConsoleView | undefined, after: ConsoleView): readonly string[] {
  const last = before === undefined ? new Map<string, string>() : markersOf(before)
  return [...markersOf(after)]
    .filter(([key, value]) => value !== '' && last.get(key) !== value)
    .map(([key, value]) => `muster: ${key}: ${printable(value)}`)
}

function markersOf(view: ConsoleView): Map<string, string> {
  const { agent, install } = view
  const wait = agent?.waiting[0]
  return new Map([
    ['system', `${view.facts.hostname}, ${systemLine(view)}`],
    ['addresses', view.addresses.join(', ')],
    ['wi-fi', view.wifi ?? ''],
    [
      'install',
      install === undefined
        ? ''
        : (install.error ?? install.result ?? `step ${install.number} of ${install.of}: ${install.title}`),
    ],
    ['to go on', install?.erasable ? `muster install confirm ${view.facts.hostname}` : (install?.hint ?? '')],
    ['node', agent?.nodeId ?? ''],
    ['phase', agent === undefined ? '' : `${agent.phase}${agent.note === '' ? '' : `: ${agent.note}`}`],
    [
      'role',
      agent?.assignment === null || agent === undefined
        ? ''
        : `${roleText(agent.assignment)} ${agent.assignment.name} ${agent.assignment.address4}`,
    ],
    [
      'plan',
      agent?.plan === null || agent === undefined ? '' : `${agent.plan.generation} ${agent.plan.phase}`,
    ],
    ['rollout', isBehind(agent?.rollout) ? ownRolloutText(agent.rollout) : ''],
    ['waits for', wait === undefined ? '' : `${waitingLabel(wait)} ${wait.have}/${wait.need}`],
    ['USB stick', conditionText(agent, 'UsbStick')],
    ['apps', conditionText(agent, 'ApplicationsCurrent')],
    ['ready', isReady(agent?.conditions ?? []) ? 'yes' : ''],
    ['disk', view.missing.join('; ')],
    ['errors', view.errors.join('; ')],
  ])
}
