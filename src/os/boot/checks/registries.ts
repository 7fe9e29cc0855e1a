import type { RuleViolation } from '../../../config/index.ts'
import { errorIn, type SiteFile } from './site.ts'
import { isRecord, readYaml } from './yaml-file.ts'

/** The type of a value in registries.yaml. In a map, `*` stands for any key. */
type Shape = 'text' | 'a path' | 'true or false' | 'a list' | { readonly [key: string]: Shape }

const auth: Shape = { username: 'text', password: 'text', auth: 'text', identity_token: 'text' }
const tls: Shape = {
  ca_file: 'a path',
  cert_file: 'a path',
  key_file: 'a path',
  insecure_skip_verify: 'true or false',
}

/** k3s exits at a value of another type, and ignores other keys (rancher/wharfie, pkg/registries). */
const registries: Shape = {
  mirrors: { '*': { endpoint: 'a list', rewrite: { '*': 'text' } } },
  configs: { '*': { auth, tls } },
  auths: { '*': auth },
}

/** Checks a registries.yaml. */
export function checkRegistries(file: SiteFile): readonly RuleViolation[] {
  const {
    documents: [document],
    faults,
  } = readYaml(file, 'k3s would not start')
  if (document === undefined) return faults
  const check = (value: unknown, shape: Shape, path: readonly string[]): readonly RuleViolation[] => {
    if (value === null) return []
    const line = document.lineOf(...path)
    if (!fits(value, shape)) {
      const subject = path.length === 0 ? 'the file' : `\`${path.at(-1)}\``
      return [
        errorIn(
          file,
          line,
          `${subject} must be ${typeof shape === 'string' ? shape : 'a map'}: k3s would not start`,
        ),
      ]
    }
    if (typeof shape === 'string' || !isRecord(value)) return []
    return Object.entries(value).flatMap(([key, inner]) => {
      const expected = Object.hasOwn(shape, key) ? shape[key] : shape['*']
      return expected === undefined ? [] : check(inner, expected, [...path, key])
    })
  }
  return check(document.value, registries, [])
}

function fits(value: unknown, shape: Shape): boolean {
  if (shape === 'a list') return Array.isArray(value) && value.every((item) => fits(item, 'text'))
  if (shape === 'true or false') return typeof value === 'boolean'
  return typeof shape === 'string' ? !isRecord(value) && !Array.isArray(value) : isRecord(value)
}
