import { stringify } from 'yaml'
import type { Located, LocatedMap } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'
import { isSecretName, withoutSecretsInLine } from '../../config/secrets.ts'
import { layout } from '../folder/site-folder.ts'
import type { AddOn } from './add-on.ts'
import type { Notes } from './notes.ts'
import { treeOf, valuesIn, without, withoutEmpty, yamlOf } from './tree.ts'

/** Of the application, not of its chart. */
export const firstVersion = '1.0.0'

/** The sources of an application, by their paths in the site folder. */
export function appFiles(name: string, addOn: AddOn, notes: Notes): Readonly<Record<string, string>> {
  const { namespace, repo, chart, version, objects = [] } = addOn
  const directory = `addons/${name}`
  const all = withFileModes(addOn.values ?? treeOf({}))
  // Helm merges maps, but replaces lists, so a list stays in one piece.
  const lists = valuesIn(all).filter(({ value }) => value.kind === 'list')
  const leaves = valuesIn(all).filter(
    ({ key, value }) => value.kind !== 'map' && !lists.some((list) => key.startsWith(`${list.key}.`)),
  )
  const [secret, open] = [true, false].map((wanted) =>
    leaves.filter(({ key, value }) => holdsSecret(key, value) === wanted).map(({ key }) => key),
  ) as [string[], string[]]
  const files = { [`${directory}/values.yaml`]: yamlOf(without(all, secret)) }
  const values = ['values.yaml']
  if (secret.length > 0) {
    const path = `${layout.secrets}/${name}.values.yaml`
    files[path] = yamlOf(withoutEmpty(without(all, open), /^(?!.*\.\d+(\.|$))/))
    values.push(`../../${path}`)
    notes.add(
      'check',
      all.at,
      `${name}.values`,
      `${secret.join(', ')} may be secret, and went to ${path}. Git ignores that file, so back it up, or use \`muster app secret\``,
    )
  }
  const parts: object[] = [{ name, chart, repo, version, values }]
  if (objects.length > 0) {
    files[`${directory}/manifests/${name}.yaml`] = objects
      .map((each) => stringify(each, { compat: 'yaml-1.1' }))
      .join('---\n')
    // What Flux syncs may take any time to become ready.
    parts.push({ name: `${name}-config`, manifests: './manifests', wait: false })
  }
  return { ...files, [`${directory}/app.yaml`]: stringify({ name, version: firstVersion, namespace, parts }) }
}

/** A cloud-config keeps `0644` as text, and Kubernetes wants a number. */
function withFileModes(values: LocatedMap): LocatedMap {
  return rewrite(values, ({ value }, key) =>
    value.kind === 'scalar' && /\.(defaultMode|mode)$/.test(key) && /^0[0-7]+$/.test(value.text)
      ? { ...value, value: Number.parseInt(value.text, 8) }
      : value,
  )
}

/** Charts name their secrets freely, so this errs on the side of hiding. */
function holdsSecret(key: string, value: Located): boolean {
  if (value.kind === 'list') return value.items.some((item) => holdsSecret(key, item))
  if (value.kind === 'map')
    return [...value.entries].some(([name, entry]) => holdsSecret(`${key}.${name}`, entry.value))
  if (typeof value.value === 'boolean' || value.text === '') return false
  const isNamed = key
    .split('.')
    .some((name) => isSecretName(name) || /credential|(env|envs|envvars|data|.key)$/i.test(name))
  return (
    isNamed ||
    value.text.includes('PRIVATE KEY') ||
    value.text.split('\n').some((line) => withoutSecretsInLine(line) !== line)
  )
}
