import { readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { delimiter, dirname, join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import { newNetwork } from '../../src/client/operator.ts'
import { Intake } from '../../src/agent/features/rollouts/intake.ts'
import type {
  SignedRequestBody,
  RolloutItem,
  RolloutResource,
  SiteConfigResource,
  SpecResource,
} from '../../src/api/resources.ts'
import { decodeStrict } from '../../src/core/model/codec.ts'
import type { Release } from '../../src/core/model/rollout.ts'
import { defaultSpec } from '../../src/core/model/spec.ts'
import { hasTarget, rolloutOf } from '../../src/core/model/rollout.ts'
import type { RolloutStatement } from '../../src/core/model/statement.ts'
import { signedStatementCodec } from '../../src/core/model/wire.ts'
import type { Installations, Releases } from '../../src/core/ports.ts'
import { realTime } from '../../src/system/time.ts'
import { FakeAgent, type Ran } from './fake-agent.ts'

const { operatorKey } = newNetwork({ name: 'site' })

export const release: Release = {
  id: 'b1'.repeat(32),
  version: '0.3.0',
  pieces: 'b2'.repeat(32),
  bytes: 214_000_000,
  k3sVersion: 'v1.36.3+k3s1',
}

/** One machine of the site, with image 0.2.0. */
export function machine(name: string, change: Partial<RolloutItem> = {}): RolloutItem {
  return {
    nodeId: `12D3KooW${name.padStart(44, 'a')}`,
    name,
    self: name === 'h1',
    role: name < 'h4' ? 'control-plane' : 'worker',
    arch: 'x64',
    version: '0.2.0',
    level: 5,
    k3sVersion: 'v1.35.1+k3s1',
    system: { version: '0.2.0', imageId: 'a1'.repeat(8), configId: '', roomBytes: 2 ** 31 },
    progress: 'done',
    detail: '',
    ...change,
  }
}

/** The agent of a site of five machines, whose voters carry out each order at once. */
export class FakeSite {
  /** The token with which machines join now. */
  token = ''
  readonly agent = new FakeAgent()
  readonly key: string = join(this.agent.directory, 'operator.key')
  rollout: RolloutResource = {
    apiVersion: 'muster/v1',
    kind: 'Rollout',
    now: 100_000,
    networkId: '1'.repeat(64),
    epoch: 0,
    clusterId: 'c'.repeat(32),
    level: 5,
    generation: 7,
    operators: [operatorKey.publicKey],
    ...rolloutOf({}),
    serial: 3,
    applied: 3,
    state: 'none',
    reason: 'NothingOrdered',
    message: 'Nothing is rolled out.',
    hint: '',
    items: ['h1', 'h2', 'h3', 'h4', 'h5'].map((name) => machine(name)),
  }
  volumes: readonly object[] = []
  /** Public keys that the machines trust, in PEM. */
  imageKeys: readonly string[] = []
  /** What the machine that is asked says of its configuration and of the cluster's settings. */
  siteConfig: Pick<SiteConfigResource, 'text'> = { text: '' }
  spec: Pick<SpecResource, 'networkId' | 'spec'> = { networkId: '', spec: defaultSpec }
  /** The answer to an order, if the node does not accept it. */
  refusal: { readonly status: number; readonly body: object } | undefined
  /** What becomes of an order. */
  onOrder: (order: RolloutStatement) => Partial<RolloutResource> = (order) => ({
    applied: order.serial,
    ...(hasTarget(order)
      ? { state: 'going', reason: 'Next', message: 'h2 restarts next, for image 0.3.0.' }
      : { state: 'none', reason: 'NothingOrdered', message: 'Nothing is rolled out.' }),
  })
  readonly orders: RolloutStatement[] = []
  /** What the machine that is asked runs and prepares. */
  installations: Pick<Installations, 'prepare'> = { prepare: () => Promise.resolve() }
  #specSerial = 0
  readonly #intake = new Intake({ prepare: (...words) => this.installations.prepare(...words) }, () =>
    Promise.reject(new Error('there is no registry')),
  )

  async listen(): Promise<void> {
    await this.agent.listen()
    writeFileSync(this.key, `${operatorKey.privateKeyText}\n`, { mode: 0o600 })
    this.agent.onRequest = (request, response) => {
      const [, releases, chunk] = /^(\/v1\/releases)(?:\/(.*))?$/.exec(request.url ?? '') ?? []
      if (releases === undefined) return false
      void this.#take(chunk, request, response)
      return true
    }
    this.agent.answer({
      '/v1/image-keys': () => ({ keys: this.imageKeys }),
      '/v1/rollout': () => this.rollout,
      '/v1/machines': () => ({ items: [] }),
      '/v1/volumes': () => ({ items: this.volumes }),
      '/v1/apps': () => ({ items: [] }),
      '/v1/site-config': () => this.siteConfig,
      '/v1/access': () => ({ admission: 'open' }),
      '/v1/spec': () => ({ ...this.rollout, source: 'plan', operatorSerial: this.#specSerial, ...this.spec }),
      '/v1/token': () => ({ token: this.token }),
      '/v1/order': () => {
        const { body } = this.agent.requests.findLast(({ url }) => url === '/v1/order')!
        const signed = Buffer.from((JSON.parse(body) as SignedRequestBody).signed, 'hex')
        const { statement } = decodeStrict(signedStatementCodec, signed)
        if (statement.kind === 'spec') {
          this.spec = { ...this.spec, spec: statement.spec }
          this.#specSerial = statement.serial
          return { accepted: true, reason: '', message: '' }
        }
        const order = statement as RolloutStatement
        this.orders.push(order)
        const { image, config, pace, isPaused, without, channel, serial } = order
        this.change({ image, config, pace, isPaused, without, channel, serial })
        this.change(this.onOrder(order))
        return this.refusal ?? { accepted: true, reason: '', message: '' }
      },
    })
  }

  async #take(chunk: string | undefined, request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (chunk !== undefined) {
      this.#intake.acceptChunk({ piece: chunk, bytes: await buffer(request) })
      return void response.end('{}')
    }
    const releases = JSON.parse(await text(request)) as Releases
    await this.#intake.receive(releases, response, realTime)
  }

  /** Puts a program in the place of `ssh`, which runs the far side on this machine. Returns the PATH that has it. */
  ssh(script = 'exec sh -c "$last"'): string {
    const { directory } = this.agent
    const program = `#!/bin/sh\necho >>${directory}/calls\nfor last; do :; done\n${script}\n`
    writeFileSync(join(directory, 'ssh'), program, { mode: 0o755 })
    return [directory, dirname(process.execPath), process.env['PATH']].join(delimiter)
  }

  /** How often it was called. */
  get sshCalls(): number {
    return readFileSync(join(this.agent.directory, 'calls'), 'utf8').length
  }

  change(change: Partial<RolloutResource>): void {
    this.rollout = { ...this.rollout, ...change }
  }

  sign(...words: readonly string[]): Promise<Ran> {
    return this.agent.run(...words, '--operator-key', this.key)
  }
}
