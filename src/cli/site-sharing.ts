import { generateKeyPairSync } from 'node:crypto'
import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { replaceAppsKey } from '../client/folder/apps.ts'
import { requireOwnToken } from '../client/folder/cluster.ts'
import { readIncoming } from '../client/folder/incoming.ts'
import { replaceKeyFile } from '../client/folder/keys.ts'
import { ignoredText, readmeOf, startSharing } from '../client/folder/share.ts'
import { layout, type SiteFolder } from '../client/folder/site-folder.ts'
import { syncFolder } from '../client/folder/sync.ts'
import { ownConfig } from '../client/folder/tokens.ts'
import { operatorsOf, shortKeys } from '../client/folder/vault.ts'
import { inspectToken, readOperatorKey } from '../client/operator.ts'
import { MusterError, usage } from '../errors/index.ts'
import type { Invocation } from './command.ts'
import { isAnsweredYes } from './operator-key.ts'
import { recipeOfIsos } from './iso/recipe.ts'
import { printTo, saveSite, syncUserOf } from './site-run.ts'

/** Shows what Git has changed. To run the command is consent enough for a script. Throws ERR_SITE_UNREVIEWED. */
async function review(invocation: Invocation, text: string): Promise<void> {
  const { terminal } = invocation
  terminal.stderr.write(text)
  if (terminal.stdin.isTTY === true && !(await isAnsweredYes(invocation, 'Accept these changes?')))
    throw new MusterError('ERR_SITE_UNREVIEWED')
}

/** `muster site accept`. */
export async function accept(invocation: Invocation, site: SiteFolder): Promise<void> {
  const path = invocation.flags.text('operator-key') ?? ''
  const isNewKey = site.stored(path) !== site.stored(site.path('operatorKey'))
  if (isNewKey) await readOperatorKey(path)
  requireOwnToken(site)
  await syncFolder(
    site,
    syncUserOf(invocation, site, (text) => review(invocation, text)),
  )
  if (isNewKey) {
    await site.useOperatorKey(path)
    await saveSite(invocation, site)
  }
  const { vault } = site.local()
  const readers = vault ? ` ${layout.vault} is for the keys ${shortKeys(operatorsOf(vault))}.` : ''
  printTo(invocation)(
    `The folder of ${site.settings().name} is up to date, and signs with ${path}.${readers}`,
  )
}

/** The lines of 0.4.0 that the new text lacks. */
const formerLines = /^(# These (hold keys or the token|can be made again)\.|\/site\.yaml\*|\/nodes\.json)$/

/** `muster site convert`. */
export async function convert(invocation: Invocation, site: SiteFolder): Promise<void> {
  const print = printTo(invocation)
  const { vault } = site.local()
  // A folder that was converted without an operator key can be given one later.
  if (vault === undefined ? site.isConverted : operatorsOf(vault).length > 0)
    return print('This folder is converted already.')
  const config = ownConfig(site)
  if (config === undefined)
    throw usage(`${layout.config} is missing, has errors, or has no token: see \`muster config validate\``)
  const given = invocation.flags.text('operator-key') ?? ''
  const path = inspectToken(config.token).operatorKey === 'none' && !existsSync(given) ? undefined : given
  if (path !== undefined) await readOperatorKey(path)
  requireOwnToken(site)
  const incoming = readIncoming(site)
  // 0.4.0 has not noted what its owner has seen, so such a folder is taken as it is.
  if (incoming.needsConsent && site.local().accepted !== undefined) await review(invocation, incoming.text)
  await site.changeLocal(incoming.accepted)
  const known = ignoredText.split('\n')
  const own = (site.text(layout.ignored) ?? '').split('\n')
  const kept = own.filter((line) => !known.includes(line) && !formerLines.test(line))
  await site.write('ignored', ignoredText + kept.map((line) => `${line}\n`).join(''))
  const readme = site.text('README.md')
  if (readme !== undefined) await site.writeFile(`${layout.oldKeys}-README.md`, readme)
  await site.writeFile('README.md', readmeOf(site.settings()))
  const { base, k3s, image } = site.settings()
  const inFolder = (source: string | undefined): string | undefined =>
    source?.startsWith(site.directory) === true ? site.stored(source) : source
  const recipe = image ?? recipeOfIsos(site)
  await site.changeSettings({ base: inFolder(base), k3s: inFolder(k3s), ...(recipe && { image: recipe }) })
  await startSharing(site, path, print)
  await saveSite(invocation, site)
  const sharing =
    path === undefined
      ? `Without an operator key, Git holds neither ${layout.config} nor secrets/, so back them up.`
      : `Run \`muster operator add KEY\` once for each other operator key, so that it opens ${layout.vault}.`
  print(`Converted. ${sharing}
Pass the next \`muster iso\` the flags of the last one: the folder remembers them from then on.`)
}

const nextSteps = {
  image: 'Run `muster site upgrade`. The nodes trust the previous key until they run that image.',
  release:
    'Build your releases again, and apply them. If the site still delegates to the previous key, that lasts until then.',
  apps: 'If the previous key was stolen, change the secrets too. Then run `muster app apply` and `muster iso`.',
} as const

/** `muster key replace`. */
export async function replaceKeys(invocation: Invocation, site: SiteFolder): Promise<void> {
  const wrong = invocation.words.find((word) => !Object.hasOwn(nextSteps, word))
  if (wrong !== undefined)
    throw usage(`KIND must be image, release or apps, not '${wrong}'. docs/guides/keys.md has the other keys`)
  for (const kind of new Set(invocation.words as readonly (keyof typeof nextSteps)[])) {
    const path = site.path(`${kind}Key`)
    const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
    await (kind === 'apps' ? replaceAppsKey(site) : replaceKeyFile(site, path, Buffer.from(pem)))
    printTo(invocation)(`${basename(path)} is new. ${nextSteps[kind]}`)
  }
}
