// Runs the examples of every command that uses a site folder, in each situation, and prints a `Walked` as JSON.
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from '../../src/cli/command.ts'
import { commands } from '../../src/cli/commands.ts'
import { usesSite } from '../../src/cli/site-defaults.ts'
import { usableConfig } from '../../src/client/folder/tokens.ts'
import { smallBase } from '../support/small-base.ts'
import { timeFactor } from '../support/time-factor.ts'
import { muster } from './fake-agent.ts'
import type { FakeSite } from './fake-site.ts'
import { Copy } from './sites.ts'

export interface Walked {
  readonly faults: readonly string[]
  readonly ran: number
  /** The commands that have given the site its own secrets. */
  readonly shown: readonly string[]
}

const home = process.cwd()
const base = await smallBase(home)

async function siteOf(name: string): Promise<{ copy: Copy; secrets: readonly string[] }> {
  const copy = await Copy.init(join(home, name), '--base', base)
  copy.edit('site.yaml', '    groups:', `    passwd: password-of-${name}\n    groups:`)
  await copy.must('iso', '--app', await copy.addRelease(`secret-of-${name}`))
  copy.commit()
  await copy.must('key', 'show')
  const { token, voucher } = usableConfig(copy.folder)
  const longestLine = (file: string): string =>
    copy
      .read(file)
      .split('\n')
      .filter((line) => !line.startsWith('-'))
      .toSorted((a, b) => b.length - a.length)[0]!
  const keys = ['operator', 'image', 'release', 'apps'].map((key) => longestLine(`secrets/${key}.key`))
  return { copy, secrets: [token, voucher, `password-of-${name}`, `secret-of-${name}`, ...keys] }
}

const [shop, depot] = [await siteOf('shop'), await siteOf('depot')]
const stale = shop.copy.copy(join(home, 'stale'))
shop.copy.edit('site.yaml', /.* departed"\n/, '')
await shop.copy.must('key', 'show')
shop.copy.commit()
await shop.copy.must('key', 'show')
const locked = shop.copy.clone(join(home, 'locked'))
const clone = shop.copy.clone(join(home, 'clone'))
await clone.must('site', 'accept', '--operator-key', shop.copy.at('secrets/operator.key'))
cpSync(shop.copy.at('out/hello-1.0.0.app'), clone.at('out/hello-1.0.0.app'))

interface Situation {
  readonly name: string
  readonly folder: Copy
  /** The site whose node, key and configuration the flags name. */
  readonly target: Copy
  readonly byEnvironment?: true
}

const situations: readonly Situation[] = [
  { name: 'a clone', folder: clone, target: shop.copy },
  { name: 'a clone without a key', folder: locked, target: depot.copy },
  { name: 'a stale copy', folder: stale, target: shop.copy },
  { name: "another site's flags", folder: shop.copy, target: depot.copy },
  { name: "another site's variables", folder: shop.copy, target: depot.copy, byEnvironment: true },
]

/** The example, with files that exist. */
function wordsOf(
  command: Command,
  example: string,
  { folder, target, byEnvironment }: Situation,
  node: FakeSite,
): string[] {
  const isOther = target === depot.copy
  const files: readonly (readonly [RegExp, string])[] = [
    [/\.app$/, shop.copy.at('out/hello-1.0.0.app')],
    [/^site\.iso$/, resolve('../output/site.iso')],
    [/\.iso$|^muster\.tar$/, resolve('../input.iso')],
    [/\.base$/, base],
    [/^site\.yaml$/, isOther ? target.at('site.yaml') : 'site.yaml'],
    [/^muster-operator\.key$/, target.at('secrets/operator.key')],
    [/\.env$/, folder.at('db.env')],
    [/^shop$/, 'hello'],
  ]
  const [line = ''] = example
    .replace(/^.*?muster /, '')
    .replace(/--(host|base-key) \S+ ?| --dry-run/g, '')
    .split(/ [>|<]|;/)
  const words = line
    .trim()
    .split(' ')
    .map((word) => files.find(([pattern]) => pattern.test(word))?.[1] ?? word)
  const { flags = {} } = command
  const add = (name: string, ...value: readonly string[]): readonly string[] =>
    name in flags && !words.includes(`--${name}`) ? [`--${name}`, ...value] : []
  return [
    ...words,
    ...add('yes'),
    ...(byEnvironment ? [] : add('socket', node.agent.socket)),
    ...(isOther && command.subject === 'agent' ? add('operator-key', target.at('secrets/operator.key')) : []),
    ...(isOther ? add('config', target.at('site.yaml')) : []),
    ...(isOther && 'config' in flags ? add('out', resolve('../output/made')) : []),
  ]
}

function textBelow(directory: string): string {
  const paths = globSync('**', { cwd: directory }).map((name) => join(directory, name))
  return paths.map((path) => (statSync(path).isFile() ? readFileSync(path, 'latin1') : '')).join('')
}

/** Also answers what an application's upload needs, and records all that it gets. */
async function nodeOf(target: Copy): Promise<{ node: FakeSite; sent: Buffer[] }> {
  const [node, sent] = [await target.start(), [] as Buffer[]]
  const { onRequest } = node.agent
  node.agent.onRequest = (request, response) => {
    sent.push(Buffer.from(`${request.url}\n`))
    const push = request.push.bind(request)
    request.push = (chunk: Buffer | null) => (chunk && sent.push(chunk), push(chunk))
    const answer = { '/v1/apps/upload': { kind: 'Done' }, '/v1/apps': { source: 'cluster', items: [] } }[
      request.url!
    ]
    if (answer === undefined) return onRequest(request, response)
    request.resume().on('end', () => response.end(`${JSON.stringify(answer)}\n`))
    return true
  }
  return { node, sent }
}

/** Returns when a command has ended, waits for something, or has run for long. */
async function untilIdle(running: Promise<object>): Promise<void> {
  const giveUpAt = performance.now() + 3_000 * timeFactor
  for (let quietTicks = 0; quietTicks < 12 && performance.now() < giveUpAt;) {
    const before = process.cpuUsage()
    if (await Promise.race([running, sleep(10)])) return
    const { user, system } = process.cpuUsage(before)
    const isBusy =
      user + system > 2_000 || process.getActiveResourcesInfo().some((each) => each.includes('Req'))
    quietTicks = isBusy ? 0 : quietTicks + 1
  }
}

const faults: string[] = []
const shown = new Set<string>()
let ran = 0

async function walk(command: Command, example: string, situation: Situation): Promise<void> {
  const place = join(home, 'run')
  process.chdir(home)
  rmSync(place, { recursive: true, force: true })
  mkdirSync(join(place, 'output'), { recursive: true })
  cpSync(shop.copy.at('out/muster.iso'), join(place, 'input.iso'))
  const folder = situation.folder.copy(join(place, 'folder'))
  process.chdir(folder.at('.'))
  const { node, sent } = await nodeOf(situation.target)
  const words = wordsOf(command, example, situation, node)
  // Labs and caches cannot be created, so none is started and nothing is built.
  const nowhere = {
    MUSTER_LAB_DIRECTORY: '/dev/null/x',
    MUSTER_VM_DIRECTORY: '/dev/null/x',
    XDG_CACHE_HOME: '/dev/null/x',
  }
  Object.assign(process.env, nowhere)
  const environment = {
    ...nowhere,
    HOME: join(place, 'output'),
    MUSTER_SITE: folder.at('.'),
    ...(situation.byEnvironment && { MUSTER_SOCKET: node.agent.socket }),
  }
  const stop = new AbortController()
  const running = muster(words, environment, '', stop.signal)
  await untilIdle(running)
  stop.abort()
  const { stdout = '' } = (await Promise.race([running, sleep(500)])) ?? {}
  await node.agent.close()
  ran++

  const report = (what: string): void =>
    void faults.push(`${situation.name}: muster ${words.join(' ')}: ${what}`)
  const has = (text: string, { secrets }: typeof shop): boolean =>
    secrets.some((secret) => text.includes(secret))
  const input = existsSync('../input.iso') ? readFileSync('../input.iso', 'latin1') : ''
  const left = [
    Buffer.concat(sent).toString('latin1'),
    textBelow(join(place, 'output')),
    has(input, depot) ? input : '',
  ]
  if (situation.target === depot.copy) {
    if (left.some((text) => has(text, shop))) report("the other site gets this one's secrets")
    if (has(textBelow(folder.at('.')), depot)) report("the folder has the other site's secrets")
    if (has(stdout, shop) && has(stdout, depot)) report('it prints the secrets of both')
  } else if (
    [...left, textBelow(folder.at('out'))].some((text) => has(text, shop)) &&
    situation.folder === clone
  )
    shown.add(command.path.join(' '))
  if (situation.folder === stale && node.siteConfig.text.includes('departed'))
    report('a removed SSH key is back')
  const taken = folder
    .git('ls-files', '-zom', '--exclude-standard')
    .split('\0')
    .filter((name) => name && existsSync(name))
  if (taken.some((name) => [shop, depot].some((site) => has(folder.read(name), site))))
    report('Git would take a secret')
}

for (const command of commands.filter((each) => usesSite(each, false)))
  for (const example of command.examples.slice(0, 'config' in (command.flags ?? {}) ? undefined : 1))
    for (const situation of situations) await walk(command, example, situation)

process.stdout.write(JSON.stringify({ faults, ran, shown: [...shown] } satisfies Walked), () =>
  process.exit(0),
)
