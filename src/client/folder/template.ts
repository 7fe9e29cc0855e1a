import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { isMap, isScalar, parseDocument, type YAMLMap } from 'yaml'
import { messageOf, MusterError, unreadable, usage } from '../../errors/index.ts'
import { readSavedText } from '../../system/saved-text.ts'
import { layout } from './site-folder.ts'

/** A folder from which new sites start. It has no token and no keys. */
export interface SiteTemplate {
  /** The content of its site.yaml. */
  readonly settings: YAMLMap | undefined
  /** Its other files, by their paths in the folder. */
  readonly files: Readonly<Record<string, Uint8Array>>
}

/** The new folder has its own. In lower case, since a file system may ignore case. */
const notCopied: readonly string[] = [layout.config, layout.ignored, 'readme.md']

/** Two sites must never share these. */
const ofOneSite: readonly string[] = [layout.settings, layout.sharedConfig, layout.secrets]

/** Throws ERR_USAGE, or the error of a file that cannot be read. */
export function readTemplate(directory: string): SiteTemplate {
  const files = new Map<string, Uint8Array>()
  let settings: YAMLMap | undefined
  const visit = (folder: string): void => {
    for (const entry of readdirSync(join(directory, folder), { withFileTypes: true })) {
      const name = posix.join(folder, entry.name)
      const [path, lower] = [join(directory, name), name.toLowerCase()]
      if (ofOneSite.includes(lower) || posix.basename(lower) === layout.vault || lower.endsWith('.key'))
        throw usage(`--template: ${path} belongs to one site, and a template has no keys or secrets`)
      if (lower === layout.config) settings = settingsIn(path)
      if (notCopied.includes(lower) || ['.git', '.ds_store'].includes(posix.basename(lower))) continue
      if (entry.isDirectory()) visit(name)
      else if (entry.isFile()) files.set(name, readFileSync(path))
      else throw usage(`--template: ${path} is a link or a special file, which is not copied`)
    }
  }
  try {
    visit('')
  } catch (error) {
    if (error instanceof MusterError) throw error
    throw unreadable((error as NodeJS.ErrnoException).path ?? directory, error)
  }
  return { settings, files: Object.fromEntries(files) }
}

function settingsIn(path: string): YAMLMap | undefined {
  const { contents, errors } = parseDocument(readSavedText(path).replace(/^#cloud-config/, ''))
  if (errors.length > 0 || (contents !== null && !isMap(contents)))
    throw usage(`--template: ${path} is not one YAML map: see \`muster config validate ${path}\``)
  if (contents?.hasIn(['muster', 'token']))
    throw usage(`--template: ${path} has a token. Remove it, or adopt that site with --config`)
  return contents ?? undefined
}

/** Adds the template's settings and comments to a new site's configuration, whose own values stay. */
export function withTemplate(
  config: string,
  { settings }: SiteTemplate,
  warn: (message: string) => void,
): string {
  if (settings === undefined) return config
  const document = parseDocument(config)
  const add = (into: YAMLMap, from: YAMLMap, above: string): void => {
    if (from.commentBefore && isScalar(from.items[0]?.key))
      from.items[0].key.commentBefore = from.commentBefore
    for (const pair of from.items) {
      const own: unknown = into.get(pair.key, true)
      const key = `${above}${String(pair.key)}`
      if (own === undefined) into.items.push(pair)
      else if (isMap(own) && isMap(pair.value)) add(own, pair.value, `${key}.`)
      else if (String(own) !== String(pair.value))
        warn(
          `the template's \`${key}\` is left out, because \`muster init\` sets it. Edit ${layout.config} to change it`,
        )
    }
  }
  add(document.contents as YAMLMap, settings, '')
  try {
    return document.toString({ lineWidth: 0, flowCollectionPadding: false })
  } catch (error) {
    // An alias may have lost its anchor.
    throw usage(`--template: ${layout.config}: ${messageOf(error)}`)
  }
}
