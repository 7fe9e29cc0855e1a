// Plants every kind of secret on a real server, has its programs print them, and finds none in the support bundle, the metrics,
// the events, or anything that a dashboard sends.
import { execFileSync, spawn } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect, it, vi } from 'vitest'
import { parse, stringify } from 'yaml'
import { tokenPrimitives } from '../../src/adapters/crypto.ts'
import { decodeCopy } from '../../src/adapters/store/document.ts'
import { MusterClient } from '../../src/client/client.ts'
import { tokenOf } from '../../src/components/keys.ts'
import { keysOf } from '../../src/core/token/key-schedule.ts'
import { relayKeyOf } from '../../src/core/token/relay-key.ts'
import { parseVoucher, type SecretVoucher } from '../../src/core/token/voucher.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { hostOf } from '../../src/lab/state.ts'
import { bundle, until, withLab } from '../support/site.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isReady } from './support/kubernetes.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

/** By kind: the text that a program prints, and the part of it that must not get out. */
const secrets = new Map<string, { readonly printed: string; readonly secret: string }>()

function plant(kind: string, secret = randomBytes(12).toString('hex'), printed = secret): string {
  expect(secret.length, kind).toBeGreaterThanOrEqual(16)
  secrets.set(kind, { printed, secret })
  return printed
}

function plantBytes(kind: string, bytes: Uint8Array): void {
  for (const form of ['hex', 'base64', 'base64url'] as const)
    plant(`${kind} in ${form}`, Buffer.from(bytes).toString(form))
}

/** As a file, as one line of it, and as a kubeconfig or a Secret has it. */
function plantKey(kind: string, pem: string): string {
  const lines = pem.trim().split('\n').slice(1, -1)
  plant(`${kind}, one line`, lines[0])
  plant(`${kind} in base64`, base64(pem).slice(48, -48), base64(pem))
  return plant(kind, lines.join(''), pem)
}

function newKey(): string {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' })
    .privateKey.export({ type: 'sec1', format: 'pem' })
    .toString()
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64')
}

/** A secret that the node cannot know, in the words that show it to be one. */
function plantMarked(kind: string, words: (secret: string) => string): void {
  const secret = randomBytes(12).toString('hex')
  plant(kind, secret, words(secret))
}

/** What the operator writes on the server, by path. */
function serverFiles(): Record<string, object> {
  const proxyPassword = plant('proxy password', `${randomBytes(9).toString('hex')}@#!`)
  const registryPassword = plant('registry password')
  plant('registry password in base64', base64(registryPassword))
  const hash = randomBytes(32).toString('base64url')
  const s3 = {
    endpoint: 'http://127.0.0.1:9',
    bucket: 'backups',
    access_key_id: plant('S3 key id of backups'),
    secret_access_key: plant('S3 key of backups'),
  }
  const packed = gzipSync(`PASSWORD=${plant('password in a compressed file')}\n`).toString('base64')
  return {
    'etc/muster/more.yaml': {
      muster: { metrics: { listen: '127.0.0.1:9471' }, backup: { s3 } },
      k3s: {
        env: {
          SOME_SETTING: plant('variable'),
          HTTPS_PROXY: `http://me:${encodeURIComponent(proxyPassword)}@127.0.0.1:9`,
          NO_PROXY: '*',
        },
      },
      users: [
        { name: 'admin', passwd: plant('password hash', hash, `$6$salt$${hash}`) },
        { name: 'guest', passwd: plant('password') },
      ],
      write_files: [
        { path: '/etc/example', content: plant('content of a file') },
        { path: '/etc/example.yaml', content: `login:\n  password: "${plant('password in a file')}"\n` },
        { path: '/etc/example.env', encoding: 'gz+b64', content: plant('compressed file', packed) },
        { path: '/etc/ssh/ssh_host_ecdsa_key', content: plantKey('SSH host key', newKey()) },
      ],
      runcmd: [`tailscale up --authkey ${plant('flag of a command')}`],
    },
    'etc/rancher/k3s/registries.yaml': {
      configs: {
        'one.example': { auth: { username: 'me', password: registryPassword } },
        'two.example': {
          auth: { auth: plant('registry login', base64(`me:${randomBytes(12).toString('hex')}`)) },
        },
      },
    },
    'etc/rancher/k3s/config.yaml.d/60-site.yaml': {
      'etcd-s3-access-key': plant('S3 key id of k3s'),
      'etcd-s3-secret-key': plant('S3 key of k3s'),
    },
  }
}

/** What muster and k3s have made. */
function plantMade(root: string, tokens: readonly string[], operatorKey: string): void {
  const read = (path: string): string => readFileSync(join(root, path), 'utf8').trim()
  for (const [index, text] of tokens.entries()) {
    const token = tokenOf(plant(`token ${index}`, text.slice(8), text))
    const keys = keysOf(token, tokenPrimitives)
    const { prologue, rendezvous, admissionKey, overlayKey } = keys
    const relayKey = relayKeyOf(keys, tokenPrimitives)
    const all = { secret: token.secret, prologue, rendezvous, admissionKey, overlayKey, relayKey }
    for (const [name, bytes] of Object.entries(all)) plantBytes(`${name} of token ${index}`, bytes)
  }
  const { voucher } = (parse(read('etc/muster/config.yaml')) as { muster: { voucher: string } }).muster
  plant('voucher', voucher.slice(16), voucher)
  plantBytes('key of the voucher', (parseVoucher(voucher, tokenPrimitives) as SecretVoucher).seed)
  const [operator, privatePart] = /muster-operator\S*-(\w{30,})/.exec(readFileSync(operatorKey, 'utf8'))!
  plant('operator key', privatePart, operator)
  const state = decodeCopy(readFileSync(join(root, 'var/lib/muster/a.state')))
  if (state.kind !== 'valid') throw new Error(`the state is ${state.kind}`)
  plantBytes('node key', state.document.seed)
  plant('node password', read('etc/rancher/node/password'))
  const server = 'var/lib/rancher/k3s/server'
  for (const name of ['token', 'agent-token']) {
    const token = read(`${server}/${name}`)
    plant(`k3s ${name}`, plant(`password of the k3s ${name}`, token.split(':').at(-1)), token)
  }
  const keys = readdirSync(join(root, server, 'tls'), { recursive: true, encoding: 'utf8' })
  expect(keys).toEqual(expect.arrayContaining(['server-ca.key', 'etcd/peer-ca.key', 'service.key']))
  for (const name of keys) if (name.endsWith('.key')) plantKey(name, `${read(`${server}/tls/${name}`)}\n`)
  const kubeconfig = read('etc/rancher/k3s/k3s.yaml')
  plant('kubeconfig', /client-key-data: (\S+)/.exec(kubeconfig)![1]!.slice(48, -48), kubeconfig)
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode: 0o600 })
}

/** The kinds of which this text has twelve characters in a row. */
function leaksIn(text: string): readonly string[] {
  const pieces = (secret: string): readonly string[] =>
    Array.from({ length: Math.floor(secret.length / 4) - 2 }, (_, at) => secret.slice(4 * at, 4 * at + 12))
  return [...secrets].flatMap(([kind, { secret }]) =>
    pieces(secret).some((piece) => text.includes(piece)) ? kind : [],
  )
}

async function output(lab: Lab, host: string, ...command: string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, command)
  expect(code, stderr).toBe(0)
  return stdout + stderr
}

/** All that the page's server sends, until its stream has these words: files, session, stream, and the result of an action. */
async function servedPage(lab: Lab, host: string, words: RegExp): Promise<string> {
  const flags = ['--web', '--socket', lab.socket(host), '--operator-key', operatorKeyOf(lab.state)]
  const command = spawn(process.execPath, [bundle, 'dashboard', ...flags], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  try {
    const [link] = (await once(createInterface({ input: command.stdout }), 'line')) as [string]
    const { origin, hash } = new URL(link)
    const headers = new Headers({ origin, 'content-type': 'application/json' })
    const ask = (path: string, body?: object): Promise<Response> =>
      fetch(new URL(path, origin), { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) })
    let sent = await (await ask('/')).text()
    for (const [, path] of sent.matchAll(/(?:src|href)="(.+?)"/g)) sent += await (await ask(path!)).text()
    const session = await (await ask('/api/session', { code: hash.replace('#code=', '') })).text()
    headers.set('authorization', `Bearer ${(JSON.parse(session) as { token: string }).token}`)
    let streamed = ''
    for await (const part of (await ask('/api/stream')).body!.pipeThrough(new TextDecoderStream()))
      if (words.test((streamed += part)) && streamed.endsWith('\n')) break
    const site = /"kind":"site","name":"(.*?)"/.exec(streamed)![1]
    return sent + session + streamed + (await (await ask('/api/action', { verb: 'pause', site })).text())
  } finally {
    command.kill('SIGKILL')
  }
}

it.skipIf(isSkipped)(`no secret is in the bundle, the metrics, the events or the page${skipNote}`, () =>
  withLab(
    { name: 'secrets', nodes: 2, controlPlane: 1, admission: 'voucher', startAgents: false },
    async (lab) => {
      const { root } = hostOf(lab.state, 'h1')
      for (const [path, content] of Object.entries(serverFiles()))
        write(join(root, path), `#cloud-config\n${stringify(content)}`)
      // The worker knows none of the server's own secrets.
      write(
        join(hostOf(lab.state, 'h2').root, 'etc/muster/more.yaml'),
        '#cloud-config\nmuster: {roles: [worker]}\n',
      )
      await Promise.all([lab.start('h1'), lab.start('h2')])
      await until(lab, 'both are ready', 120, (said) => said.size === 2 && [...said.values()].every(isReady))
      const key = operatorKeyOf(lab.state)
      const client = new MusterClient({ socket: lab.socket('h1'), key, confirm: () => true })
      plantMade(root, [await client.token(), (await client.rotateToken()).token], key)
      // The k3s double does not encrypt Secrets.
      const aescbc = {
        keys: [{ name: 'aescbckey', secret: plant('key of Secrets', randomBytes(32).toString('base64')) }],
      }
      write(
        join(root, 'var/lib/rancher/k3s/server/cred/encryption-config.json'),
        JSON.stringify({ resources: [{ providers: [{ aescbc }] }] }),
      )
      plantMarked('bearer token', (secret) => `Bearer ${secret}`)
      plantMarked('unknown flag', (secret) => `--etcd-s3-secret-key ${secret}`)
      plantMarked('password in a URL', (secret) => `https://me:${secret}@registry.example/v2`)
      plantMarked('age key', (secret) => `AGE-SECRET-KEY-${secret}`)

      // k3s restarts for a new flag, and fails with a message that gets into a condition and an event. muster cuts that at 400
      // characters, within the last secret.
      const quoted = [
        'S3 key of k3s',
        'registry password',
        'node key in hex',
        'server-ca.key, one line',
        'unknown flag',
      ]
      const said = `cannot use ${quoted.map((kind) => secrets.get(kind)!.printed).join(' or ')} `
      const fatal = `${said.padEnd(370, '.')}${secrets.get('password of the k3s token')!.printed}`
      const script = readFileSync(lab.state.k3s, 'utf8')
      const failure = `[ "$1" = server ] && echo 'level=fatal msg="${fatal}"' && exit 1`
      writeFileSync(lab.state.k3s, script.replace('\n', `\n${failure}\n`))
      await client.setSpec([
        `k3s.serverArgs.kube-apiserver-arg=[oidc-client-secret=${plant('value in the spec')}]`,
      ])
      await vi.waitFor(
        async () => {
          const events = await output(lab, 'h2', 'muster', 'events')
          expect(events).toMatch(/h1 is not ready.*cannot use/)
          expect(events).toContain('oidc-client-secret')
        },
        { timeout: 90_000 * timeFactor, interval: 2_000 },
      )
      const lines = [...secrets.values()].map(({ printed }) => `a program prints ${printed}\n`)
      for (const log of ['var/log/muster.log', 'var/lib/muster-services/k3s/log'])
        appendFileSync(join(root, log), lines.join(''))
      expect(leaksIn(lines.join(''))).toEqual([...secrets.keys()])

      const shown = new Map<string, string>()
      shown.set(
        'metrics',
        await output(lab, 'h1', 'curl', '-sf', '--noproxy', '*', 'http://127.0.0.1:9471/metrics'),
      )
      expect(shown.get('metrics')).toContain('muster_ready')
      shown.set('stored events', readFileSync(join(root, 'var/lib/muster/events.log'), 'utf8'))
      for (const host of ['h1', 'h2']) {
        const path = join(hostOf(lab.state, host).root, 'site.tar.gz')
        expect(await output(lab, host, 'muster', 'support', path)).toMatch(/with 2 of 2 nodes\.\n$/)
        expect(
          execFileSync('tar', ['-tzf', path], { encoding: 'utf8' }).match(/\/nodes\/h\d-/g),
        ).toHaveLength(10)
        const archive = gunzipSync(readFileSync(path)).toString()
        expect(archive.match(/a program prints/g)).toHaveLength(2 * lines.length)
        const outlets = {
          bundle: archive,
          events: await output(lab, host, 'muster', 'events', '-o', 'json'),
          site: await output(lab, host, 'muster', 'status', '--all', '-o', 'json'),
          page: await servedPage(lab, host, /h1 is not ready[^\n]*"plans":\[\{/),
        }
        for (const [name, text] of Object.entries(outlets)) {
          expect(text, name).toContain('cannot use')
          shown.set(`${name} through ${host}`, text)
        }
      }
      const leaks = [...shown].map(([name, text]) => [name, leaksIn(text).join('; ')])
      expect(leaks.filter(([, kinds]) => kinds !== '')).toEqual([])
      process.stdout.write(`${secrets.size} secrets, ${shown.size} outlets\n`)
    },
  ),
)
