import { basename } from 'node:path'
import { createReport, type Diagnostic, type Report } from '../../config/diagnostics.ts'
import { checkEmptyValues } from '../../config/empty-values.ts'
import { type AgentConfig, type ConfigSource, keyListsOf, usersWithPassword } from '../../config/index.ts'
import { withoutEmptyTexts } from '../../config/merge.ts'
import { locate, type LocatedMap } from '../../config/positions.ts'
import { hideSecrets } from '../../config/read.ts'
import { withUsualSpellings } from '../../config/spellings.ts'
import { MusterError } from '../../errors/index.ts'
import { readInstallOptions } from '../../os/install/install-options.ts'
import { validateConfig } from '../validate-config.ts'
import type { AddOn } from './add-on.ts'
import { appFiles } from './app-files.ts'
import { takeBundles } from './bundles.ts'
import { checkScripts } from './hazards.ts'
import { type NamedFile, splitByMachine, type SplitFiles } from './machines.ts'
import { merged } from './merge.ts'
import { Notes } from './notes.ts'
import { pruned } from './prune.ts'
import { type NewSite, withSiteSettings } from './site-settings.ts'
import type { SourceChain } from './sources.ts'
import { textAt, treeOf, valueAt, valuesIn, without, yamlOf } from './tree.ts'

export interface Converted {
  readonly config: string
  /** Other files, by their paths in the site folder. */
  readonly files: Readonly<Record<string, string>>
  readonly addOns: ReadonlyMap<string, AddOn>
  /** What was dropped or changed, and what to check. */
  readonly summary: string
}

/** Turns Kairos' files into those of a site. It writes nothing. Throws ERR_CONFIG_INVALID after it has passed on each error. */
export class Conversion {
  /** Whether the files let a user log in. */
  readonly hasLogin: boolean
  readonly isEncrypted: boolean
  readonly #notes = new Notes()
  readonly #report: Report
  readonly #onError: (error: Diagnostic) => void
  readonly #split: SplitFiles
  readonly #addOns: ReadonlyMap<string, AddOn>

  /** Refuses what it can before the owner is asked anything. */
  constructor(chains: readonly SourceChain[], onError: (error: Diagnostic) => void) {
    this.#onError = onError
    this.#report = createReport(new Map(chains.flat().map(({ path, text }) => [path, text])))
    const files = chains.map((chain) => ({
      path: chain[0]!.path,
      root: merged(
        chain.map((each) => this.#read(each)),
        this.#notes,
      ),
    }))
    this.#stopAtErrors()
    const split = splitByMachine(files, this.#notes)
    const { rest, addOns } = takeBundles(split.shared, this.#notes, this.#report)
    this.#split = { ...split, shared: rest }
    this.#addOns = addOns
    for (const { root } of files) {
      checkScripts(root, this.#report)
      const file = withoutEmptyTexts(root)
      checkEmptyValues(file, [file], errorsOf(this.#report))
    }
    const { machine } = this.#validateAll(rest, errorsOf(this.#report))
    this.hasLogin =
      keyListsOf(machine).some(({ keys }) => keys.length > 0) || usersWithPassword(machine).length > 0
    this.isEncrypted = readInstallOptions(machine.install).options.encrypt === 'tpm'
  }

  /** Adds the token and the answers of a new site. Throws ERR_USAGE too. */
  finish(site: NewSite): Converted {
    const notes = this.#notes
    const root = withSiteSettings(this.#split, site, this.hasLogin, notes)
    this.#validateAll(root, this.#report)
    for (const { path, message, suggestion, ...at } of this.#report.finish())
      notes.add('check', at, path, suggestion === undefined ? message : `${message}. ${suggestion}`)
    notes.add(
      'check',
      undefined,
      '',
      'Unlike on Kairos, /home, /opt, /usr/local and /etc are reset at every boot. List directories with data in `install.bind_mounts`',
    )
    const files = machineFiles(this.#split.machines, notes)
    for (const [name, addOn] of this.#addOns) Object.assign(files, appFiles(name, addOn, notes))
    const [header] = /^(#.*\n)*/.exec(site.text)!
    return { config: header + yamlOf(root), files, addOns: this.#addOns, summary: notes.text() }
  }

  #read(source: ConfigSource): LocatedMap {
    const [report, notes] = [this.#report, this.#notes]
    const start = { file: source.path, line: 1, column: 1 }
    const root = locate(source, report)
    if (root === undefined) {
      if (!report.finish().some(({ file, severity }) => file === source.path && severity === 'error'))
        report.error(start, '', 'the file has no settings')
      return treeOf({})
    }
    hideSecrets(root, report)
    if (valueAt(root, 'sops.mac') !== undefined)
      report.error(
        root.entries.get('sops')!.at,
        '',
        'the file is encrypted with SOPS',
        'Pipe `sops decrypt FILE` into `muster init DIR --from -`.',
      )
    const token = valueAt(root, 'muster.token') ?? valueAt(root, 'muster.token_file')
    if (token !== undefined)
      report.error(
        token.at,
        '',
        'the file belongs to a muster site',
        'Adopt that site with --config, or remove the token.',
      )
    if (/^#(?!cloud-config)|^\s+# /m.test(source.text))
      notes.add('dropped', start, 'YAML comments', 'they may hold old secrets')
    const isFetched = textAt(root, 'config_url') !== undefined
    if (isFetched)
      notes.add(
        'changed',
        valueAt(root, 'config_url')?.at,
        'config_url',
        'its content is merged in, and machines do not fetch it',
      )
    const spelled = withUsualSpellings(root, {
      ...report,
      warning: (at, key, text) => notes.add('changed', at, key, text),
    })
    return pruned(without(spelled, isFetched ? ['config_url'] : []), notes)
  }

  /** The shared file must be valid alone, and with each machine's. */
  #validateAll(shared: LocatedMap, report: Report): AgentConfig {
    const config = validate([shared], report)
    for (const { root } of this.#split.machines) validate([shared, root], report)
    this.#stopAtErrors()
    return config!
  }

  #stopAtErrors(): void {
    const all = this.#report.finish().filter(({ severity }) => severity === 'error')
    const errors = new Map(all.toReversed().map((each) => [`${each.file}:${each.line}:${each.path}`, each]))
    for (const each of [...errors.values()].toReversed()) this.#onError(each)
    if (errors.size > 0) throw new MusterError('ERR_CONFIG_INVALID', { count: errors.size })
  }
}

function errorsOf(report: Report): Report {
  return { ...report, warning: () => undefined }
}

/** Validates the text that will be written, and reports each finding at the place that its value came from. */
function validate(roots: readonly LocatedMap[], report: Report): AgentConfig | undefined {
  const sources = roots.map((root, index) => ({
    path: index === 0 ? 'site.yaml' : 'machine.yaml',
    text: yamlOf(root),
  }))
  const { config, diagnostics } = validateConfig(sources)
  for (const [index, { path: name, text }] of sources.entries()) {
    const [written, given] = [valuesIn(treeOf(text)), valuesIn(roots[index]!)]
    for (const { severity, line, path, message, suggestion } of diagnostics.filter(
      ({ file }) => file === name,
    )) {
      const at = path === '' ? undefined : given[written.findLastIndex((each) => each.at.line <= line)]?.at
      report[severity](
        at?.file ? at : { file: severity === 'error' ? name : '', line, column: 1 },
        path,
        message,
        suggestion,
      )
    }
  }
  return config
}

/** They are at the top of the folder, where Git ignores them: nothing hides the secrets in them. */
function machineFiles(machines: readonly NamedFile[], notes: Notes): Record<string, string> {
  const files: Record<string, string> = {}
  for (const { path, root } of machines) {
    const stem = basename(path)
      .replace(/\.ya?ml$/i, '')
      .replaceAll(/\W+/g, '-')
      .toLowerCase()
    let name = `machine-${stem}.yaml`
    for (let count = 2; name in files; count++) name = `machine-${stem}-${count}.yaml`
    files[name] = `#cloud-config\n${yamlOf(root)}`
    const keys = [...root.entries.keys()].map((key) => (key === 'muster' ? 'the role' : key)).join(', ')
    notes.add(
      'check',
      undefined,
      name,
      `has what only ${path} set (${keys}). It is neither in Git nor on the ISO: give it to those machines (docs/guides/kairos.md#give-a-machine-its-own-file)`,
    )
  }
  return files
}
