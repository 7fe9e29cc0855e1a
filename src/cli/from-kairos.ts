import { changeAppSecrets } from '../client/folder/apps.ts'
import type { SiteFolder } from '../client/folder/site-folder.ts'
import { firstVersion } from '../client/kairos/app-files.ts'
import { Conversion, type Converted } from '../client/kairos/convert.ts'
import { withRemoteFiles } from '../client/kairos/sources.ts'
import { type ConfigSource, formatDiagnostic } from '../config/index.ts'
import { readGivenBytes, savedText } from '../system/saved-text.ts'
import { usage } from './arguments.ts'
import type { Invocation } from './command.ts'
import { draftSite, type SiteDraft } from './commands/config-init.ts'
import type { Asker } from './questions.ts'

/** Git ignores it, since a warning may quote a value. */
const summaryFile = 'from-kairos.txt'

/** What `muster init --from` adds to a new site folder. */
export interface KairosExtras {
  readonly files: Converted['files']
  /** The commands that make an ISO with the applications. Empty if there are none. */
  readonly isoSteps: string
  /** Call this once the folder exists. */
  readonly complete: (site: SiteFolder) => Promise<void>
}

/** Converts the files of `--from`, and asks what they and the flags leave open. It writes nothing. */
export async function askForKairosSite(
  invocation: Invocation,
  asker: Asker,
): Promise<SiteDraft & { readonly kairos: KairosExtras }> {
  const { terminal, signal } = invocation
  let { flags } = invocation
  if (flags.text('with') === 'package')
    throw usage("--from needs --with iso: a package applies none of Kairos' OS settings")
  const say = (line: string): void => void terminal.stderr.write(`${line}\n`)
  const sources: ConfigSource[] = []
  for (const path of new Set(flags.texts('from')))
    sources.push({ path, ...savedText(await readGivenBytes(path, terminal.stdin)) })
  const chains = await withRemoteFiles(sources, { environment: terminal.environment, signal, say })
  const conversion = new Conversion(chains, (error) => say(formatDiagnostic(error, { colour: false })))
  if (conversion.hasLogin && !flags.isSet('ssh-key')) flags = flags.with('ssh-key', 'none')
  if (conversion.isEncrypted && flags.text('encrypt') === 'none')
    throw usage('--encrypt none contradicts the files: remove `install.encrypted_partitions` from them')
  if (conversion.isEncrypted) flags = flags.with('encrypt', 'tpm')
  // The asker knows only the typed flags.
  const ask: Asker['ask'] = async (question) => flags.text(question.flag) ?? asker.ask(question)
  const draft = await draftSite({ ...invocation, flags }, { ask })
  const { config, files, addOns, summary } = conversion.finish(draft)
  const complete = async (site: SiteFolder): Promise<void> => {
    for (const [name, { secrets = {} }] of addOns)
      for (const [secret, entries] of Object.entries(secrets)) {
        const data = Object.fromEntries(
          Object.entries(entries).map(([key, text]) => [key, Buffer.from(text).toString('base64')]),
        )
        await changeAppSecrets(site, name, (others) => ({ ...others, [secret]: { data } }), say)
      }
    say(`${summary}This list is also in ${summaryFile}.\n`)
  }
  return {
    ...draft,
    text: config,
    kairos: { files: { ...files, [summaryFile]: summary }, isoSteps: isoSteps(addOns), complete },
  }
}

function isoSteps(addOns: Converted['addOns']): string {
  if (addOns.size === 0) return ''
  const flags = [...addOns].map(
    ([name, { extension }]) =>
      `${extension ? ` --with ${extension}` : ''} --app out/${name}-${firstVersion}.app`,
  )
  return [
    ...addOns.keys().map((name) => `  muster app build addons/${name}`),
    `  muster iso${flags.join('')}`,
  ].join('\n')
}
