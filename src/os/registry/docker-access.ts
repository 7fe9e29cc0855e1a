import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { describeErrno } from '../../errors/errno.ts'
import { MusterError } from '../../errors/index.ts'
import { isMissing, namesIn } from '../../system/files.ts'
import { tlsText } from '../../system/pem.ts'
import { savedText } from '../../system/saved-text.ts'
import type { Credentials, HostTls, RegistryAccess } from './access.ts'
import { decodeLogin } from './access.ts'
import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'
import { canonicalHost, dockerHub } from './reference.ts'

type Environment = RegistryAccess['environment']

/** A credential helper may ask for a passphrase. */
const helperMsMax = 120_000

/** GitLab CI passes the content of config.json in this variable. */
const inlineLogins = '$DOCKER_AUTH_CONFIG'

/** Uses the logins and authorities of Docker and Podman on this computer. */
export function dockerAccess(environment: Environment): RegistryAccess {
  const { DOCKER_CONFIG, HOME = homedir(), REGISTRY_AUTH_FILE, XDG_RUNTIME_DIR } = environment
  const docker = DOCKER_CONFIG || join(HOME, '.docker')
  const podman = join(environment['XDG_CONFIG_HOME'] || join(HOME, '.config'), 'containers')
  const rootsLogins = process.getuid?.() === 0 ? '/run/containers/0/auth.json' : undefined
  const files = [
    REGISTRY_AUTH_FILE,
    join(docker, 'config.json'),
    XDG_RUNTIME_DIR ? join(XDG_RUNTIME_DIR, 'containers/auth.json') : rootsLogins,
    join(podman, 'auth.json'),
    inlineLogins,
  ]
  return {
    environment,
    mirrorsOf: () => [],
    async credentialsOf(host, repository = '') {
      for (const path of files) {
        const found = path ? await loginIn(path, canonicalHost(host), repository, environment) : undefined
        if (found !== undefined) return found
      }
      return undefined
    },
    tlsOf: (host) =>
      tlsIn([docker, podman, '/etc/docker', '/etc/containers'].map((top) => join(top, 'certs.d', host))),
  }
}

async function settingsIn(path: string, environment: Environment): Promise<unknown> {
  const bytes =
    path === inlineLogins
      ? Buffer.from(environment['DOCKER_AUTH_CONFIG'] ?? '')
      : await readFile(path).catch((error: unknown) => {
          if (isMissing(error)) return Buffer.alloc(0)
          throw unusable(path, describeErrno(error))
        })
  const { text, remark } = savedText(bytes)
  // A Kubernetes pull secret has the same document in base64.
  const config = parseJson(text.trim() || '{}') ?? parseJson(Buffer.from(text, 'base64'))
  if (config === undefined || remark !== undefined) throw unusable(path, 'it is not valid JSON')
  return config
}

/** `HOST/` or `HOST/NAMESPACE/` of a key. As in Docker and Podman, the path of a URL does not count. */
function scopeOf(key: string): string {
  const [host = '', ...path] = key
    .replace(/^https?:\/\/([^/]+).*$/, '$1')
    .split('/')
    .filter(Boolean)
  return [canonicalHost(host.replace(/:443$/, '')), ...path, ''].join('/')
}

async function loginIn(
  path: string,
  host: string,
  repository: string,
  environment: Environment,
): Promise<Credentials | undefined> {
  const { auths, credHelpers, credsStore } = fieldsOf(await settingsIn(path, environment))
  const entryOf = (map: unknown): unknown =>
    Object.entries(fieldsOf(map))
      .filter(([key]) => scopeOf(`${host}/${repository}`).startsWith(scopeOf(key)))
      .toSorted(([a], [b]) => scopeOf(b).length - scopeOf(a).length)[0]?.[1]
  const helper = textOf(entryOf(credHelpers)) ?? textOf(credsStore)
  const stored = helper === undefined ? undefined : await askHelper(path, helper, host, environment)
  if (stored !== undefined) return stored
  const entry = fieldsOf(entryOf(auths))
  const [identityToken, encoded] = [textOf(entry['identitytoken']), textOf(entry['auth'])]
  if (identityToken !== undefined) return { identityToken }
  if (encoded !== undefined) return decodeLogin(encoded)
  const [username, password = ''] = [textOf(entry['username']), textOf(entry['password'])]
  return username === undefined ? undefined : { username, password }
}

function askHelper(
  path: string,
  helper: string,
  host: string,
  env: Environment,
): Promise<Credentials | undefined> {
  const program = `docker-credential-${helper}`
  return new Promise((resolve, reject) => {
    const child = execFile(program, ['get'], { env, timeout: helperMsMax }, (error, stdout, stderr) => {
      const { Username, Secret } = fieldsOf(parseJson(stdout))
      const [username = '', password] = [textOf(Username), textOf(Secret)]
      if (password !== undefined)
        return resolve(username === '<token>' ? { identityToken: password } : { username, password })
      if (error === null || /credentials not found/i.test(stdout + stderr)) return resolve(undefined)
      const why = isMissing(error) ? 'is not installed' : `failed: ${(stdout + stderr).trim().split('\n')[0]}`
      reject(unusable(path, `its credential helper ${program} ${why}`))
    })
    // The helper may exit without reading.
    child.stdin?.on('error', () => undefined).end(host === dockerHub ? 'https://index.docker.io/v1/' : host)
  })
}

/** Reads directories in Docker's layout: `*.crt` are authorities, and `NAME.cert` with `NAME.key` identifies the client. */
async function tlsIn(directories: readonly string[]): Promise<HostTls> {
  const paths: string[] = []
  for (const directory of directories)
    paths.push(...(await namesIn(directory).catch(() => [])).map((name) => join(directory, name)))
  const read = (path: string): Promise<string> =>
    readFile(path)
      .then(tlsText)
      .catch((error: unknown) => {
        throw unusable(path, describeErrno(error))
      })
  const authorities = await Promise.all(paths.filter((path) => path.endsWith('.crt')).map(read))
  const cert = paths.find((path) => path.endsWith('.cert'))
  if (cert === undefined) return { authorities }
  return { authorities, client: { cert: await read(cert), key: await read(cert.replace(/cert$/, 'key')) } }
}

function unusable(path: string, detail: string): MusterError {
  return new MusterError('ERR_REGISTRY_SETTINGS', { path, detail })
}
