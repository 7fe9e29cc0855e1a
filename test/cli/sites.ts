import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { AppItem, AppRequestBody } from '../../src/api/app-resources.ts'
import type { SignedAppRequest } from '../../src/apps/request.ts'
import { settingsDigest } from '../../src/apps/settings-digest.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { usableConfig } from '../../src/client/folder/tokens.ts'
import { readOperatorKey } from '../../src/client/operator.ts'
import { networkOf } from '../../src/os/site-config/later-token.ts'
import { saveImage } from '../support/container-image.ts'
import { muster, type Ran } from './fake-agent.ts'
import { FakeSite } from './fake-site.ts'

export const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl'

/** One copy of a site folder, on its own computer. */
export class Copy {
  readonly folder: SiteFolder

  constructor(directory: string) {
    this.folder = new SiteFolder(directory)
  }

  static async init(directory: string, ...flags: readonly string[]): Promise<Copy> {
    const keys = ['--ssh-key', `${sshKey} owner`, '--ssh-key', `${sshKey} departed`]
    const { code, stderr } = await muster(['init', directory, '--machines', '1', ...keys, ...flags])
    assert.equal(code, 0, stderr)
    return new Copy(directory)
  }

  at(name: string): string {
    return join(this.folder.directory, name)
  }

  read(name: string): string {
    return readFileSync(this.at(name), 'utf8')
  }

  write(name: string, text: string): void {
    mkdirSync(dirname(this.at(name)), { recursive: true })
    writeFileSync(this.at(name), text, { mode: 0o600 })
  }

  edit(name: string, from: string | RegExp, to: string): void {
    assert.notEqual(this.read(name).replace(from, to), this.read(name), `${name} has no ${from}`)
    this.write(name, this.read(name).replace(from, to))
  }

  run(...words: readonly string[]): Promise<Ran> {
    return muster(words, { MUSTER_SITE: this.folder.directory })
  }

  /** Returns all its output. */
  async must(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(...words)
    assert.equal(code, 0, `muster ${words.join(' ')}: ${stderr}`)
    return stdout + stderr
  }

  git(...words: readonly string[]): string {
    const own = ['user.name=owner', 'user.email=owner@example.com', 'pull.rebase=false']
    const env = { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null' }
    const options = { cwd: this.folder.directory, encoding: 'utf8', stdio: 'pipe', env } as const
    return execFileSync('git', [...own.flatMap((each) => ['-c', each]), ...words], options)
  }

  commit(): void {
    for (const words of ['init --template=', 'add -A', 'commit --allow-empty -m change'])
      this.git(...words.split(' '))
  }

  pull({ folder }: Copy): void {
    this.git('pull', '--no-edit', folder.directory)
  }

  clone(directory: string, ...flags: readonly string[]): Copy {
    this.git('clone', '--template=', ...flags, '.', directory)
    return new Copy(directory)
  }

  copy(directory: string): Copy {
    cpSync(this.folder.directory, directory, { recursive: true })
    return new Copy(directory)
  }

  /** Builds out/NAME-VERSION.app, and gives it a Secret. */
  async addRelease(password: string, version = '1.0.0', name = 'hello'): Promise<string> {
    this.write(
      `${name}/app.yaml`,
      `name: ${name}\nversion: ${version}\nimages: [{name: "example.com/${name}:1", archive: image.tar}]\n`,
    )
    saveImage(this.at(`${name}/image.tar`), `example.com/${name}:1`, { version })
    this.write('db.env', `PASSWORD=${password}\n`)
    await this.must('app', 'build', this.at(name))
    await this.must('app', 'secret', name, 'db', '--from-env-file', this.at('db.env'))
    return this.at(`out/${name}-${version}.app`)
  }

  /** A node that runs with this folder's present configuration. */
  async start(): Promise<FakeSite> {
    const node = new FakeSite()
    await node.listen()
    const { text, token } = usableConfig(this.folder)
    const { publicKey } = await readOperatorKey(this.folder.path('operatorKey'))
    const networkId = networkOf(token)!
    node.token = token
    node.siteConfig = { text }
    node.spec = { networkId, spec: { ...node.spec.spec, controlPlane: 1 } }
    node.change({ networkId, level: 5, operators: [publicKey] })
    node.installations = {
      prepare: async ({ config }, { fetch }) => {
        if (config) node.siteConfig = { text: Buffer.from(await fetch(config.id)).toString() }
      },
    }
    node.onOrder = ({ serial }) => ({
      applied: serial,
      state: 'done',
      reason: 'Done',
      message: 'All have it.',
    })
    return node
  }
}

/** Lets a node run each release at once. Returns the digests of the values and secrets that it gets, in their order. */
export function takeApplications({ agent }: FakeSite): readonly string[] {
  const [digests, { onRequest }] = [[] as string[], agent]
  let items: readonly Partial<AppItem>[] = []
  const take = ({ submission }: AppRequestBody): void => {
    const { name, serial, action } = (JSON.parse(submission) as SignedAppRequest).request
    assert.equal(action.kind, 'apply')
    const settings = settingsDigest(action)
    digests.push(settings)
    items = [{ name, namespace: name, serial, step: 'running', settings, lacking: [], notes: [] }]
  }
  agent.onRequest = (request, response) => {
    const answer = (body: object): unknown => response.end(`${JSON.stringify(body)}\n`)
    const list = (): unknown => answer({ source: 'cluster', items })
    if (request.url === '/v1/apps/upload') request.resume().on('end', () => answer({ kind: 'Done' }))
    else if (request.url !== '/v1/apps') return onRequest(request, response)
    else if (request.method === 'GET') list()
    else void json(request).then((body) => (take(body as AppRequestBody), list()))
    return true
  }
  return digests
}
