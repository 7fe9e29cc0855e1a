import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

export const login = { username: 'operator', password: 'correct-horse' } as const
/** The login as `htpasswd -B` writes it. */
const htpasswd = 'operator:$2b$04$34zDHnFXRv4JE5wBKz9X0OiwIE523uDxVX8a5gh2f3q7Rx8N9zmvO\n'

/** Whether Debian's package docker-registry is installed. */
export const hasRegistry: boolean = spawnSync('docker-registry', ['--version']).status === 0

export interface RegistryInit {
  /** Where it listens; default: loopback. */
  readonly address?: string
  /** Default: a free one. */
  readonly port?: number
  /** The address or name by which clients name it, if that is another one, such as QEMU's 10.0.2.2. */
  readonly seenAs?: string
  /** Words before its command, to start it in a network namespace. */
  readonly enter?: readonly string[]
}

/** A real registry with TLS and a password. */
export interface TestRegistry extends AsyncDisposable {
  /** `ADDRESS:PORT` where it listens, and as `seenAs` names it. The certificate is valid for both. */
  readonly host: string
  readonly seenHost: string
  readonly login: typeof login
  /** Its self-signed certificate in PEM, and a file that holds it. */
  readonly certificate: string
  readonly certificateFile: string
  /** A value for DOCKER_CONFIG, with the login and the certificate. */
  readonly dockerConfig: string
  /** For a node that has the certificate at `caFile`. */
  registriesYaml(caFile: string): string
  /** What it has answered so far. */
  requests(): readonly { from: string; method: string; path: string; status: number; bytes: number }[]
}

/** Starts docker-registry in a temporary directory, which goes away with it. */
export async function startRegistry(init: RegistryInit = {}): Promise<TestRegistry> {
  const { address = '127.0.0.1', port = 0, seenAs = address, enter = [] } = init
  const directory = mkdtempSync(join(tmpdir(), 'muster-registry-'))
  const at = (name: string): string => join(directory, name)
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=registry'
  const names = `subjectAltName=IP:${address},${isIP(seenAs) === 0 ? 'DNS' : 'IP'}:${seenAs}`
  const files = ['-keyout', at('key.pem'), '-out', at('ca.crt')]
  execFileSync('openssl', [...request.split(' '), '-addext', names, ...files], { stdio: 'ignore' })
  writeFileSync(at('htpasswd'), htpasswd)
  const config = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: at('storage') } },
    http: { addr: `${address}:${port}`, tls: { certificate: at('ca.crt'), key: at('key.pem') } },
    auth: { htpasswd: { realm: 'test', path: at('htpasswd') } },
  }
  writeFileSync(at('config.yml'), JSON.stringify(config))
  const [program, ...words] = [...enter, 'docker-registry', 'serve', at('config.yml')]
  // Files, not pipes: the registry must keep answering while a test blocks.
  const logs = ['access.log', 'log'].map((name) => openSync(at(name), 'w'))
  const child = spawn(program, words, { stdio: ['ignore', ...logs] })
  for (const descriptor of logs) closeSync(descriptor)
  const exit = once(child, 'exit')
  let listening: string | undefined
  while (listening === undefined) {
    const hasExited = (await Promise.race([exit, sleep(50)])) !== undefined
    const log = readFileSync(at('log'), 'utf8')
    if (hasExited) throw new Error(`docker-registry exited: ${log}`)
    listening = /listening on \S+:(\d+), tls/.exec(log)?.[1]
  }
  const [host, seenHost] = [`${address}:${listening}`, `${seenAs}:${listening}`]
  const certificate = readFileSync(at('ca.crt'), 'utf8')
  mkdirSync(at(`docker/certs.d/${host}`), { recursive: true })
  writeFileSync(at(`docker/certs.d/${host}/ca.crt`), certificate)
  const auth = btoa(`${login.username}:${login.password}`)
  writeFileSync(at('docker/config.json'), JSON.stringify({ auths: { [host]: { auth } } }))
  return {
    host,
    seenHost,
    login,
    certificate,
    certificateFile: at('ca.crt'),
    dockerConfig: at('docker'),
    registriesYaml: (caFile) =>
      `configs:\n  "${seenHost}":\n    auth: ${JSON.stringify(login)}\n    tls: { ca_file: ${caFile} }\n`,
    requests: () =>
      [...readFileSync(at('access.log'), 'utf8').matchAll(/^(\S+) .*?"(\w+) (\S+) [^"]*" (\d+) (\d+)/gm)].map(
        ([, from = '', method = '', path = '', status, bytes]) => ({
          from,
          method,
          path,
          status: Number(status),
          bytes: Number(bytes),
        }),
      ),
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL')
      await exit
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
