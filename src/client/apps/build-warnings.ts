import { fieldsBelow, isHook, type Rendered, titleOf } from '../../apps/objects.ts'
import type { PartFile } from '../../config/app-file.ts'
import { fieldsOf } from '../../core/model/json.ts'

/** What builds and installs, but does harm later. @param values the part's values files */
export function warningAbout(
  object: Rendered,
  { chart, force }: PartFile,
  values: readonly Rendered[],
): string | undefined {
  if (object.kind === 'Secret' && (chart === undefined || holdsValue(object, values)))
    return `anyone who has the release can read ${titleOf(object)}: see \`muster app secret\``
  if (object.kind === 'Job' && !isHook(object) && !force)
    return `${titleOf(object)} cannot be changed under this name. To run it with each release, annotate it with \`helm.sh/hook\``
  return undefined
}

function holdsValue({ fields }: Rendered, files: readonly Rendered[]): boolean {
  const held = new Set([
    ...Object.values(fieldsOf(fields['stringData'])),
    ...Object.values(fieldsOf(fields['data'])).map((each) => Buffer.from(String(each), 'base64').toString()),
  ])
  return files.some((file) => fieldsBelow(file.fields).some(([, value]) => value && held.has(value)))
}
