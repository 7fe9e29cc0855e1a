import { saveApplied } from '../../client/folder/config.ts'
import { configDigests, isConfigUnseen, noteApplied, noteSeen } from '../../client/folder/seen.ts'
import { layout } from '../../client/folder/site-folder.ts'
import { printable } from '../../client/review.ts'
import { refuseOtherFile, saveRequest } from '../../client/rollout/request-file.ts'
import { settingDigest, type SpecChange } from '../../client/spec-changes.ts'
import type { ConfigPreview } from '../../client/types.ts'
import type { SiteChange } from '../../config/index.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { formatTable, type TableView } from '../../terminal/table.ts'
import { clientOf } from '../agent-access.ts'
import { usage } from '../arguments.ts'
import { checkedConfig } from '../checked-config.ts'
import type { Invocation } from '../command.ts'
import { formatOf, printResource } from '../render.ts'
import { checkInstallable } from '../site-updates.ts'
import { rolloutOptionsOf, RolloutView } from './follow.ts'

/** `muster config apply`. */
export async function applyConfig(invocation: Invocation): Promise<ExitCode> {
  const { flags, terminal, site } = invocation
  const view = new RolloutView(invocation, 'configuration')
  const rollout = rolloutOptionsOf(invocation, (event) => {
    if (event.type === 'config-preview')
      terminal.stderr.write(
        differenceText(event.preview) + pausesText(event.preview) + settingsText(event.preview.settings),
      )
    view.onEvent(event)
  })
  const options = { ...rollout, force: flags.isSet('force'), knownSettings: site?.local().seen?.['spec'] }
  const path = flags.text('file')
  if (path === undefined) throw usage('name the configuration file that all nodes share: --file FILE')
  const text = await checkedConfig(path, terminal)
  const exported = flags.text('export')
  if (exported !== undefined && exported !== '-') refuseOtherFile(exported)
  const client = await clientOf(invocation)
  const send = async (): Promise<ExitCode> => {
    if (exported === undefined) return view.finish(client.applyConfig(text, options))
    const secret = await client.exportConfig(text, options)
    if (exported === '-') terminal.stdout.write(secret)
    else await saveRequest(exported, secret)
    terminal.stderr.write(
      'Nothing has changed yet. Commit or apply the Secret before the next rollout, which makes it stale.\n',
    )
    return 0
  }
  if (site !== undefined && !flags.isSet('dry-run')) {
    const isOwnFile = site.stored(path) === layout.config
    if (isOwnFile) await checkInstallable(site, terminal)
    const quiet = { ...options, onEvent: () => undefined }
    // The folder takes only what the cluster would, and takes it first, in case the command is interrupted.
    const preview = await client.previewConfig(text, quiet)
    const current = {
      text: await client.siteConfig(quiet),
      wanted: (await client.rolloutStatus(quiet)).config?.id,
    }
    const subjects = isOwnFile ? (['config'] as const) : (['config', 'printed'] as const)
    if (!flags.isSet('force') && isConfigUnseen(site, subjects, current, text)) {
      terminal.stderr.write(differenceText(preview))
      throw new MusterError('ERR_SITE_CHANGED', {
        subject: 'settings in its configuration',
        remedy: 'If it is not in Git, run `muster config site > site.yaml`, and repeat your edit.',
      })
    }
    if (await saveApplied(site, text))
      terminal.stderr.write(
        `Copied to ${site.path('config')}. Its previous text is in ${layout.configReplaced}.\n`,
      )
    await noteSeen(site, 'config', configDigests(text))
    const settings = preview.settings.map(({ key, to }) => settingDigest(key, to))
    if (settings.length > 0) await noteSeen(site, 'spec', settings)
    const code = await send()
    if (code === 0 && exported === undefined) await noteApplied(site, text)
    return code
  }
  if (!flags.isSet('dry-run')) return send()
  const preview = await client.previewConfig(text, options)
  await printResource(terminal, formatOf(invocation), preview, (table) => previewText(preview, table))
  return 0
}

type PreviewItem = ConfigPreview['items'][number]

const actions: Readonly<Record<PreviewItem['consequence'], string>> = {
  restarts: 'Reboot',
  'agent-restarts': 'Restart the agent (k3s keeps running)',
  'k3s-restarts': 'Restart k3s and the agent (pods keep running)',
  applies: 'Apply without a restart',
  nothing: 'None',
  unknown: 'Unknown until it is online',
  'left-out': 'Excluded',
}

function differenceText({ changes }: ConfigPreview): string {
  const lines = changes.flatMap(({ key, from, to }) => [
    `${key}:`,
    ...(from === undefined ? [] : [`  - ${valueText(from)}`]),
    ...(to === undefined ? [] : [`  + ${valueText(to)}`]),
  ])
  return lines.map((line) => `${printable(line)}\n`).join('')
}

function pausesText({ pauses }: Pick<ConfigPreview, 'pauses'>): string {
  const lines = pauses.map(({ application, node }) =>
    printable(`${application} pauses while ${node} reboots.`),
  )
  return lines.map((line) => `${line}\n`).join('')
}

function previewText({ changes, settings, items, pauses }: ConfigPreview, view: TableView): string {
  const changed = formatTable(
    [
      { title: 'KEY', of: ({ key }: SiteChange) => key },
      { title: 'CURRENT', of: ({ from }) => valueText(from) },
      { title: 'NEW', of: ({ to }) => valueText(to) },
    ],
    changes,
    view,
  )
  const nodes = formatTable(
    [
      { title: 'NODE', of: ({ name }: PreviewItem) => name },
      { title: 'ROLE', of: ({ role }) => role },
      { title: 'ACTION', of: ({ consequence }) => actions[consequence] },
    ],
    items,
    view,
  )
  return [changes.length === 0 ? 'The file matches the current configuration.\n' : changed, '\n', nodes]
    .concat(pauses.length === 0 ? [] : ['\n', pausesText({ pauses })])
    .concat(settings.length === 0 ? [] : ['\n', settingsText(settings)])
    .join('')
}

function valueText(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
}

function settingsText(settings: readonly SpecChange[]): string {
  const lines = settings.map(
    ({ key, from, to }) => `  ${printable(`${key}: ${valueText(from) || '-'} -> ${valueText(to) || '-'}`)}\n`,
  )
  if (settings.some(({ key }) => /^lan\b/.test(key)))
    lines.push(
      'All nodes change their addresses together, and do not go back if the router is unreachable.\n',
    )
  return lines.length === 0 ? '' : `These cluster settings change immediately:\n${lines.join('')}`
}
