import { isMap, isSeq, parseAllDocuments, parseDocument, YAMLMap, YAMLSeq } from 'yaml'
import type { OwnConfigResource } from '../../api/machine-resources.ts'
import { type ConfigSource, readConfig } from '../../config/index.ts'
import { orElse } from '../../core/model/or-else.ts'
import { sameData } from '../../core/model/same-data.ts'
import type { Hardware } from '../../system/hardware.ts'
import { validateConfig } from '../validate-config.ts'

// Turns the files that a node has of its own into rules of the site file.

export type ImportResult = { readonly text: string } | { readonly fault: string }

/** What tells a machine from all these others. */
function matchOf({ serial, macs, name }: Hardware, others: readonly Hardware[]): object {
  if (/^[^*]+$/.test(serial) && !others.some((other) => other.serial.toLowerCase() === serial.toLowerCase()))
    return { serial }
  const mac = macs.find((each) => !others.some((other) => other.macs.includes(each)))
  return mac === undefined ? { name } : { mac }
}

/** The site file with one rule for each of a node's files, if the node then has exactly the settings that it has now. */
export function withOwnFiles(
  site: string,
  { hardware, files }: Pick<OwnConfigResource, 'hardware' | 'files'>,
  others: readonly Hardware[],
): ImportResult {
  const sourceOf = (path: string, text: string): ConfigSource => ({ path, text, hardware: () => hardware })
  const around = (text: string, own: typeof files): readonly ConfigSource[] => {
    const some = (isBefore: boolean): readonly ConfigSource[] =>
      own.filter((file) => file.isBeforeSiteFile === isBefore).map((file) => sourceOf(file.name, file.text))
    return [...some(true), sourceOf('site.yaml', text), ...some(false)]
  }
  const now = readConfig(around(site, files), 'machine')
  const due = files.filter(({ name }) => !now.rules?.imported.includes(name))
  // With this schema every value is text, so `0644` is not written back as `644`.
  const documents = parseAllDocuments(site, { schema: 'failsafe' })
  const last = documents.findLast(({ contents }) => isMap(contents))
  if (now.config === undefined || last === undefined) return { fault: 'its configuration has errors' }
  if (due.length === 0) return { text: site }
  const written: unknown = last.get('machines')
  const rules = isSeq(written) ? written : new YAMLSeq()
  last.set('machines', rules)
  for (const { name, text } of due) {
    const { contents } = parseDocument(text.replace(/^#cloud-config.*/, ''), { schema: 'failsafe' })
    if (!isMap(contents)) return { fault: `${name} is not one YAML map` }
    const ruleName = files.length === 1 ? hardware.name : `${hardware.name}-${name.replace(/\.ya?ml$/, '')}`
    const rule = new YAMLMap()
    rule.set('name', ruleName)
    rule.set('match', last.createNode(matchOf(hardware, others), { flow: true }))
    contents.delete('name')
    rule.items.push(...contents.items)
    rules.add(rule)
  }
  const text = orElse(
    () => documents.map((each) => each.toString({ lineWidth: 0, flowCollectionPadding: false })).join(''),
    '',
  )
  const error = validateConfig([{ path: 'site.yaml', text }], 'either').diagnostics.find(
    ({ severity }) => severity === 'error',
  )
  if (error !== undefined)
    return { fault: `as a rule, ${error.path.replace(/^machines\.\d+\./, '')} ${error.message}` }
  const [alone, together] = [[], files].map((own) => readConfig(around(text, own), 'machine'))
  const [conflict] = alone?.rules?.conflicts ?? []
  if (conflict !== undefined) return { fault: conflict }
  return sameData(alone?.config, now.config) && together?.rules?.imported.length === files.length
    ? { text }
    : { fault: 'its settings would change, because a rule always overrides site.yaml, and its files do not' }
}
