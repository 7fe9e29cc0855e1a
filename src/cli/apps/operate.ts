import type { AppDiff, AppItem, AppList } from '../../api/app-resources.ts'
import { apiVersion } from '../../api/resources.ts'
import type { SiteResource } from '../../api/site-resources.ts'
import { isFinal } from '../../apps/record.ts'
import { settingsDigest } from '../../apps/settings-digest.ts'
import { unknownApp } from '../../client/apps/requests.ts'
import { networkOfFolder } from '../../client/folder/cluster.ts'
import { noteSeen, requireAppSeen } from '../../client/folder/seen.ts'
import type { AppOptions, AppSettings } from '../../client/types.ts'
import { type ExitCode, MusterError } from '../../errors/index.ts'
import { judgeApp, judgeSite, type Verdict } from '../../site-view/health.ts'
import { type Column, formatTable, type TableView } from '../../terminal/table.ts'
import { clientOf, optionsOf } from '../agent-access.ts'
import type { Invocation } from '../command.ts'
import { asTyped } from '../commands/observing.ts'
import { formatOf, printResource } from '../render.ts'
import { addressLine } from './address.ts'
import { appOptionsOf } from './options.ts'

export async function change(
  invocation: Invocation,
  method: 'applyApp' | 'rollBackApp' | 'removeApp',
): Promise<void> {
  const { site, flags, words } = invocation
  const options = await optionsForAgent(invocation, method === 'applyApp' && !flags.isSet('force'))
  const item = await (await clientOf(invocation))[method](words[0]!, options)
  if (site && item.settings !== undefined)
    await noteSeen(site, `app/${item.name}`, [item.settings], method === 'applyApp').catch(() => undefined)
  if (site && item.step !== 'failed') {
    const { followRelease } = await import('../iso/recipe.ts')
    const built = `${site.path('output')}/${item.name}-${(item.wanted ?? item.running)?.version}.app`
    const sources = { applyApp: words[0], rollBackApp: built, removeApp: undefined }
    await followRelease(site, item.name, sources[method]).catch(() => undefined)
  }
  await printApps(invocation, { apiVersion, kind: 'AppList', source: 'cluster', items: [item] })
}

/** The folder's values and secrets go only to its own site. */
async function optionsForAgent(invocation: Invocation, mustBeCurrent: boolean): Promise<AppOptions> {
  const { site } = invocation
  const options = appOptionsOf(invocation)
  if (site === undefined) return options
  const settings = async (name: string): Promise<AppSettings> => {
    const client = await clientOf(invocation)
    if ((await client.spec(optionsOf(invocation))).networkId !== networkOfFolder(site))
      throw new MusterError('ERR_SITE_CLUSTER', {
        name: site.settings().name,
        detail: 'this node belongs to another',
      })
    const own = (await options.settings?.(name)) ?? {}
    if (!mustBeCurrent) return own
    const digest = settingsDigest({ values: {}, secrets: '', ...own })
    const current = (await client.apps(optionsOf(invocation))).items.find((item) => item.name === name)
    if (current) requireAppSeen(site, current, digest)
    await noteSeen(site, `app/${name}`, [digest]).catch(() => undefined)
    return own
  }
  return { ...options, settings }
}

export async function status(invocation: Invocation): Promise<ExitCode> {
  const [name] = invocation.words
  const { terminal } = invocation
  const client = await clientOf(invocation)
  const list = await client.apps(optionsOf(invocation))
  const items = list.items.filter((each) =>
    name === undefined ? each.step !== 'removed' : each.name === name,
  )
  if (list.source === 'cache')
    terminal.stderr.write('warning: no server responds, so this is what the node heard last\n')
  else if (name !== undefined && items.length === 0) throw unknownApp(name, list)
  const site = items.some(({ running }) => running) ? await client.site(optionsOf(invocation)) : undefined
  const verdicts = new Map(
    items.flatMap((item) =>
      site && item.running && isFinal(item.step) ? [[item.name, judgeApp(site, item)] as const] : [],
    ),
  )
  const doubts = new Map([...verdicts].filter(([, { tone }]) => tone === 'bad' || tone === 'unknown'))
  await printApps(invocation, { ...list, items }, doubts)
  if (site && doubts.size === 0) terminal.stderr.write(await addressLine(invocation))
  else if (site) terminal.stderr.write(asTyped(invocation, causesText(site)))
  if (items.some(({ step }) => step === 'failed') || doubts.values().some(({ tone }) => tone === 'bad'))
    return 1
  return list.source === 'cluster' && doubts.size === 0 && items.every(({ step }) => isFinal(step)) ? 0 : 3
}

/** What is so wrong with the site that it may be why an application is not ready. */
function causesText(site: SiteResource): string {
  const causes = judgeSite(site).problems.filter(({ tone }) => tone === 'bad')
  const lines = causes.map(({ message, hint }) => `${message} ${hint}`.trim())
  return `${[...lines, 'Run `muster why` for more.'].join('\n')}\n`
}

export async function diff(invocation: Invocation): Promise<void> {
  const options = await optionsForAgent(invocation, false)
  const found = await (await clientOf(invocation)).diffApp(invocation.words[0]!, options)
  await printResource(invocation.terminal, formatOf(invocation), found, () => diffText(found))
}

const columns: readonly Column<Omit<AppItem, 'step'> & { readonly step: string }>[] = [
  { title: 'NAME', of: ({ name }) => name },
  { title: 'NAMESPACE', of: ({ namespace }) => namespace },
  { title: 'RUNNING', of: ({ running }) => running?.version ?? '-' },
  { title: 'WANTED', of: ({ wanted }) => wanted?.version ?? '-' },
  { title: 'PREVIOUS', of: ({ previous }) => previous?.version ?? '-' },
  { title: 'STATUS', of: ({ step }) => step },
  { title: 'RELEASE', wide: true, of: ({ running }) => running?.release.slice(0, 16) ?? '-' },
  { title: 'CHANNEL', wide: true, of: ({ channel }) => channel || '-' },
  { title: 'IMAGES MISSING ON', of: ({ lacking }) => lacking.join(',') || '-' },
]

/** @param doubts the applications that are not known to be ready */
function printApps(
  invocation: Invocation,
  list: AppList,
  doubts: ReadonlyMap<string, Verdict> = new Map(),
): Promise<void> {
  const notes = list.items.flatMap(({ name, step, message, notes }) => {
    const doubt = doubts.get(name)
    // The notes say how to get older data back, which is no remedy for an outage.
    const lines = [message, ...(doubt && step === 'running' ? [] : notes)].filter(Boolean)
    return [...(doubt ? [`${doubt.text}\n`] : []), ...lines.map((line) => `${name}: ${line}\n`)]
  })
  const rows = list.items.map((item) => {
    const tone = item.step === 'running' ? doubts.get(item.name)?.tone : undefined
    return tone === undefined ? item : { ...item, step: tone === 'bad' ? 'not ready' : 'unknown' }
  })
  const none =
    list.source === 'cluster'
      ? list.isArriving === true
        ? 'The first application is being fetched from the install media or a stick.\n'
        : 'No applications. See `muster app build --help`.\n'
      : 'No applications yet. Those of the install media wait for a ready server: see `muster why`.\n'
  const text = (view: TableView): string =>
    list.items.length === 0
      ? none
      : [formatTable(columns, rows, view), notes.join('')].filter(Boolean).join('\n')
  return printResource(invocation.terminal, formatOf(invocation), list, text)
}

function diffText({ from, to, items }: AppDiff): string {
  const signs = { add: '+', change: '~', prune: '-', keep: '=' }
  const lines = items.flatMap(({ action, object, fields }) => [
    `${signs[action]} ${object}${action === 'keep' ? ' (dropped from the release, but kept)' : ''}`,
    ...fields.map((field) => `    ${field}`),
  ])
  return `${[`${from?.version ?? '(none)'} -> ${to.version}`, ...(lines.length > 0 ? lines : ['No object changes.'])].join('\n')}\n`
}
