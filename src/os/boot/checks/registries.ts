import { fieldsOf, itemsOf } from '../../../core/model/json.ts'
import type { RuleViolation } from '../../../config/index.ts'
import { closest } from '../../../config/index.ts'
import { errorIn, mentions, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'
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
export function checkRegistries(file: SiteFile, site: Site): readonly RuleViolation[] {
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
    if (shape === 'a path' && isNeverWritten(site, String(value)))
      return [
        warningIn(
          file,
          line,
          `the configuration does not write ${String(value)}: without it, pulls from this registry fail`,
        ),
      ]
    if (typeof shape === 'string' || !isRecord(value)) return []
    return Object.entries(value).flatMap(([key, inner]) => {
      const expected = Object.hasOwn(shape, key) ? shape[key] : shape['*']
      const at = document.lineOf(...path, key)
      const fault = path.length === 1 ? faultOfName(key) : shape === auth && faultOfLogin(key, value)
      if (fault) return [warningIn(file, at, fault)]
      if (expected !== undefined) return check(inner, expected, [...path, key])
      const meant = closest(key, Object.keys(shape))
      const suggestion =
        meant === undefined
          ? `The keys here are ${Object.keys(shape).join(', ')}.`
          : `Did you mean \`${meant}\`?`
      return [warningIn(file, at, 'k3s ignores this key', suggestion)]
    })
  }
  const unused = unusedLogins(document.value).map(({ name, endpoint }) =>
    warningIn(
      file,
      document.lineOf('configs', name),
      `this entry does not apply to the endpoint ${endpoint}, whose port differs`,
      `Name it \`${endpoint}\`.`,
    ),
  )
  return [...check(document.value, registries, []), ...unused]
}

/** The entries of `configs` that fit no endpoint, but have the host of one that lacks an entry. */
function unusedLogins(value: unknown): readonly { readonly name: string; readonly endpoint: string }[] {
  const [mirrors, configs] = [fieldsOf(fieldsOf(value)['mirrors']), fieldsOf(fieldsOf(value)['configs'])]
  const endpoints = Object.values(mirrors)
    .flatMap((mirror) => itemsOf(fieldsOf(mirror)['endpoint']))
    .map((url) => String(url).replace(/^\w+:\/\/([^/]*@)?|(?<=[^:/])\/.*/g, ''))
  const hostOf = (name: string): string => name.replace(/:\d+$/, '')
  return Object.keys(configs).flatMap((name) => {
    const endpoint = endpoints.find((each) => hostOf(each) === hostOf(name) && !(each in configs))
    return endpoint === undefined || endpoints.includes(name) ? [] : { name, endpoint }
  })
}

const nameFaults: readonly (readonly [RegExp, string])[] = [
  [/^https?:\/\//, 'with a scheme'],
  [/\//, 'with a path or a project'],
  [/@/, 'with a login'],
  [/.\*|\*./, 'with a wildcard other than `"*"` alone'],
  [/^hub\.docker\.com$/, "with Docker Hub's web site in place of `docker.io`"],
]

function faultOfName(name: string): string | undefined {
  const fault = nameFaults.find(([pattern]) => pattern.test(name))?.[1]
  return fault && `a registry is named by host and port: ${fault}, the entry matches no image`
}

/** What keeps one key of a login from working. k3s sends the values as they are. */
function faultOfLogin(key: string, login: Readonly<Record<string, unknown>>): string | undefined {
  const value = login[key]
  if (key === 'username' && value && (login['password'] ?? '') === '')
    return 'the login has no password: quote one that begins with `#`, `&` or `!`'
  if (typeof value !== 'string' || value === '') return undefined
  const text = key === 'auth' ? Buffer.from(value, 'base64').toString() : value
  if (key === 'auth' && (value.includes(':') || !/^[^:{]+:/.test(text)))
    return '`auth` must be USER:PASSWORD in base64'
  // Google's passwords are JSON documents, in which white space does no harm.
  if (text === text.trim() || /^(_json_key:)?\{/.test(text)) return undefined
  return `\`${key}\` begins or ends with a blank or a line break, as from \`echo\` or \`|\`: the registry would refuse it`
}

function fits(value: unknown, shape: Shape): boolean {
  if (shape === 'a list') return Array.isArray(value) && value.every((item) => fits(item, 'text'))
  if (shape === 'true or false') return typeof value === 'boolean'
  return typeof shape === 'string' ? !isRecord(value) && !Array.isArray(value) : isRecord(value)
}

/** Whether a file would be missing on a machine, unless its image was built with it. */
export function isNeverWritten(site: Site, path: string): boolean {
  const isOfSystem =
    /^\/(usr|run|proc|dev|config|persist|etc\/ssl\/certs|var\/lib\/rancher\/k3s\/(agent|server\/(tls|cred)))\/|^\/etc\/resolv\.conf$/.test(
      path,
    )
  const isWritten = site.files.some(
    (file) => file.path === path || (file.path.endsWith('/') && path.startsWith(file.path)),
  )
  return (
    path.startsWith('/') &&
    !isOfSystem &&
    !isWritten &&
    !site.steps.some(({ dns }) => dns?.path === path) &&
    !mentions(site, path)
  )
}
