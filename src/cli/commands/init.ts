import { generateKeyPairSync } from 'node:crypto'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path'
import type { GivenKeys } from '../../client/folder/adopt.ts'
import type { NewFolder } from '../../client/folder/create.ts'
import { layout, SiteFolder } from '../../client/folder/site-folder.ts'
import { readGivenBytes, textOfBytes } from '../../system/saved-text.ts'
import { usage } from '../arguments.ts'
import type { Command, Invocation } from '../command.ts'
import type { KairosExtras } from '../from-kairos.ts'
import { published } from '../iso/published.ts'
import { isK3sVersion, k3sVersion } from '../k3s-release.ts'
import { askerOf } from '../questions.ts'
import { newSiteFlags, packageSteps, askForSite, type SiteDraft } from './config-init.ts'
import { writeNewKey } from './key.ts'

export const initCommand: Command = {
  path: ['init'],
  summary: 'Create a folder that holds a site: its configuration, token and keys',
  description: `Prompts for anything not given as a flag; a script needs --machines and --ssh-key. DIR must be new or empty. In it,
commands need no --host, --operator-key or --config; elsewhere, $MUSTER_SITE names it. With --config, it adopts an
existing site, and copies its files. With --from, it converts Kairos' cloud-configs into a new site, and lists what it
drops. See docs/guides/site-folder.md.`,
  positionals: [{ name: 'DIR', optional: true }],
  flags: {
    name: { type: 'string', value: 'NAME', summary: 'display name of the site (default: that of DIR)' },
    ...newSiteFlags,
    k3s: {
      group: 'Installation',
      type: 'string',
      value: 'VERSION',
      summary: `k3s for the ISO: a version, a path, or none (in a script, ${k3sVersion})`,
    },
    base: {
      group: 'Installation',
      type: 'string',
      value: 'SOURCE',
      summary: 'base image that the ISO is made from',
    },
    template: {
      type: 'string',
      value: 'DIR',
      summary: 'start from the settings and files of a folder, such as an example',
    },
    config: {
      group: 'Existing files and keys',
      type: 'string',
      value: 'FILE',
      summary: 'adopt the site with this configuration (`-` for stdin)',
    },
    from: {
      group: 'Existing files and keys',
      type: 'string',
      value: 'FILE…',
      multiple: true,
      takesList: true,
      summary: "convert Kairos' cloud-configs (`-` for stdin)",
    },
    'operator-key': {
      group: 'Existing files and keys',
      type: 'string',
      value: 'FILE',
      summary: 'the key to adopt; for a new site, a file to keep it in instead of DIR',
    },
    'signing-key': {
      group: 'Existing files and keys',
      type: 'string',
      value: 'FILE',
      summary: 'an existing key that signs images',
    },
    'secure-boot': {
      group: 'Existing files and keys',
      type: 'string',
      value: 'DIR',
      summary: 'existing keys for Secure Boot',
    },
  },
  examples: [
    'muster init shop',
    'muster init shop --machines 3 --ssh-key ~/.ssh/id_ed25519.pub --erase always',
    'muster init shop --template examples/shop',
    'muster init shop --from server.yaml worker.yaml --machines 3',
    'muster init shop --config site.yaml --operator-key muster-operator.key --signing-key signing.key',
  ],
  run: init,
}

type Draft = NewFolder & {
  readonly nextSteps: string
  readonly complete?: KairosExtras['complete'] | undefined
}

async function init(invocation: Invocation): Promise<void> {
  const { words, flags, terminal, signal } = invocation
  const { createFolder, requireEmpty } = await import('../../client/folder/create.ts')
  const site = new SiteFolder(words[0] ?? '.')
  const last = flags.texts('from').slice(1).at(-1)
  if (words.length === 0 && last !== undefined && last !== '-' && !existsSync(last))
    throw usage(`--from: ${last} does not exist. If it is the new folder, name it before --from`)
  await requireEmpty(site)
  const keys = { imageKey: flags.text('signing-key'), secureBoot: flags.text('secure-boot') }
  const base = flags.text('base')
  const source = base && baseOf(base)
  const draft = await (flags.isSet('config') ? adopt : create)(invocation, site, keys)
  await createFolder(
    site,
    {
      ...draft,
      settings: {
        ...draft.settings,
        ...(source && { base: source }),
        ...(keys.secureBoot && { secureBoot: layout.secureBoot }),
      },
    },
    signal,
  )
  const { base: given, k3s } = site.settings()
  const stored = (value?: string, typed?: string): string | undefined =>
    value && isAbsolute(value) ? site.shared(value, !isAbsolute(typed ?? value)) : value
  await site.changeSettings({ base: stored(given, base), k3s: stored(k3s, flags.text('k3s')) })
  await draft.complete?.(site)
  const { saveSite, printTo } = await import('../site-run.ts')
  const { startSharing } = await import('../../client/folder/share.ts')
  await startSharing(site, site.existing('operatorKey'), printTo(invocation))
  await saveSite(invocation, site)
  const keeping =
    site.existing('vault') === undefined
      ? 'Back up the whole folder: without an operator key, Git holds neither site.yaml nor secrets/.'
      : `Keep it in Git, and back up ${site.path('operatorKey')}: with those two, you can rebuild the site.`
  terminal.stderr
    .write(`Created ${site.directory}${flags.isSet('config') ? '' : ', with an operator key and a key for images'}.
${keeping}

Next, in that folder:
${draft.nextSteps}
`)
}

async function create(typed: Invocation, site: SiteFolder, keys: GivenKeys): Promise<Draft> {
  const { copyKeys } = await import('../../client/folder/adopt.ts')
  const name = typed.flags.text('name') ?? basename(site.directory)
  const flags = typed.flags.with('name', name).with('with', typed.flags.text('with') ?? 'iso')
  const invocation = { ...typed, flags }
  const keyPath = resolve(flags.text('operator-key') ?? join(site.directory, layout.operatorKey))
  const inFolder = relative(site.directory, keyPath)
  const isOutside = inFolder.startsWith('..') || isAbsolute(inFolder)
  if (!isOutside && !inFolder.endsWith('.key'))
    throw usage('--operator-key: inside the folder, its name must end in .key, so that Git ignores it')
  if (flags.isSet('template') && flags.isSet('from')) throw usage('pass either --template or --from')
  const { readTemplate, withTemplate } = await import('../../client/folder/template.ts')
  const source = flags.text('template')
  const template = source === undefined ? undefined : readTemplate(source)
  const warn = (message: string): void => void typed.terminal.stderr.write(`warning: ${message}\n`)
  const extend = template && ((config: string): string => withTemplate(config, template, warn))
  using asker = askerOf(invocation)
  const { text, operatorKey, method, isEncrypted, kairos }: SiteDraft & { kairos?: KairosExtras } =
    flags.isSet('from')
      ? await (await import('../from-kairos.ts')).askForKairosSite(invocation, asker)
      : await askForSite(invocation, asker, layout.config, extend)
  const question = 'Which k3s goes on the ISO: a version, a path, or `none`?'
  // A base image brings its own.
  const isBuilt = (flags.text('base') ?? published().bases[0]?.url ?? 'none') === 'none'
  const hasK3s = flags.isSet('k3s') || (method === 'iso' && isBuilt)
  const k3s = hasK3s && k3sOf(await asker.ask({ flag: 'k3s', question, usual: k3sVersion, isOptional: true }))
  const apps = Object.keys(template?.files ?? {}).filter((path) => /^[^/]+\/app\.yaml$/.test(path))
  const iso = `muster iso${' --app RELEASE'.repeat(apps.length)}`
  const steps = [
    flags.isSet('relay') && "  muster relay key           prints the line for the relay's --keys file",
    isEncrypted &&
      !keys.secureBoot &&
      '  muster image keys          makes the Secure Boot keys (docs/guides/secure-boot.md)',
    ...apps.map((path) => `  ${`muster app build ${dirname(path)}`.padEnd(26)} prints the path of a release`),
    method === 'iso'
      ? kairos?.isoSteps || `  ${iso.padEnd(26)} write the ISO to a stick, and boot the machines`
      : packageSteps(layout.config),
    '  muster kubeconfig --wait   finds the machines, and sets up kubectl',
  ]
  return {
    settings: {
      name,
      ...(k3s && { k3s }),
      ...(flags.isSet('operator-key') && { operatorKey: isOutside ? keyPath : inFolder }),
    },
    config: text,
    files: kairos?.files ?? template?.files,
    complete: kairos?.complete,
    nextSteps: steps.filter(Boolean).join('\n'),
    writeKeys: async () => {
      await copyKeys(site, keys)
      if (keys.imageKey === undefined) {
        const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
        await writeFile(join(site.directory, layout.imageKey), pem, { mode: 0o600, flag: 'wx', flush: true })
      }
      await writeNewKey(invocation, keyPath, operatorKey)
    },
  }
}

async function adopt({ flags, terminal }: Invocation, site: SiteFolder, keys: GivenKeys): Promise<Draft> {
  const { adopted } = await import('../../client/folder/adopt.ts')
  const stray = ['name', 'from', 'template', ...Object.keys(newSiteFlags)].find((name) => flags.isSet(name))
  if (stray !== undefined) throw usage(`--${stray} is for a new site, and has no effect with --config`)
  const path = flags.text('config') ?? ''
  const config = textOfBytes(path, await readGivenBytes(path, terminal.stdin))
  const warn = (message: string): void => void terminal.stderr.write(`warning: ${message}\n`)
  const folder = await adopted(site, config, { ...keys, operatorKey: flags.text('operator-key') }, warn)
  const k3s = flags.text('k3s')
  return {
    ...folder,
    settings: { ...folder.settings, ...(k3s && { k3s: k3sOf(k3s) }) },
    nextSteps: '  muster get nodes',
  }
}

function baseOf(source: string): string {
  if (/^https?:\/\/([^/]*@|.*\?)/i.test(source))
    throw usage(
      `--base: ${layout.settings} is meant for Git, so put a URL with a password or query in $MUSTER_BASE`,
    )
  return source === 'none' || /^(https?|oci):/i.test(source) ? source : existingPath('base', source)
}

function k3sOf(answer: string): string {
  if (answer === 'none' || answer === 'contract' || isK3sVersion(answer)) return answer
  if (/^v?\d+\.\d/.test(answer)) throw usage(`--k3s: write a version as ${k3sVersion}, not '${answer}'`)
  return existingPath('k3s', answer)
}

function existingPath(flag: string, path: string): string {
  if (!existsSync(path)) throw usage(`--${flag}: ${path} does not exist`)
  return resolve(path)
}
