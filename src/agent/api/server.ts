import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { dirname } from 'node:path'
import { z } from 'zod'
import type { SiteConfig } from '../../components/site-config.ts'
import { digestOf } from '../../components/site-config.ts'
import type { Codec } from '../../core/model/codec.ts'
import { CodecError, decodeStrict, nullable, struct } from '../../core/model/codec.ts'
import { charterListMax } from '../../core/model/limits.ts'
import type { LocalAnswer } from '../../core/effect.ts'
import type { LocalRequest } from '../../core/input.ts'
import { serverUrl } from '../../core/k3s/files.ts'
import type { SignedStatement } from '../../core/model/statement.ts'
import { releaseCodec, signedStatementCodec } from '../../core/model/wire.ts'
import { serversOf } from '../../core/planner/evidence.ts'
import { ConditionLog, waitFor } from '../../core/status/condition-log.ts'
import type { NodeStatus } from '../../core/status/types.ts'
import { why } from '../../core/status/why.ts'
import type { Network, Distribution } from '../../core/ports.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import type { Agent } from '../agent.ts'
import type { NodeController } from '../nodes/controller.ts'
import type { ApiAddressController } from '../api-address.ts'
import { nodeStatus } from '../status.ts'
import { Dates } from './dates.ts'
import type { Intake } from './intake.ts'
import { presentAccess, presentToken } from './present-access.ts'
import { presentRollout } from './present-rollout.ts'
import {
  presentAddresses,
  presentConditions,
  presentExplanation,
  presentIdentity,
  presentMembers,
  presentPeers,
  presentPlan,
  presentSpec,
  presentStatus,
} from './present.ts'
import type {
  DrainResource,
  ErrorResource,
  ImageKeysResource,
  ReleasesRequest,
  SiteConfigResource,
} from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'

/** The longest request is a signed spec, which is much smaller. */
const bodyBytesMax = 256 * 1_024

/** How often the status is built even without a request, to notice when a condition changes. */
const stampIntervalMs = 1_000

/** Longest time for a drain that a caller can ask for. */
const drainMsMax = 24 * 3_600_000

/** Shortest time between two lines for a watcher. */
const watchIntervalMs = 250

const startBody = z.strictObject({
  without: z.array(z.string().regex(/^[1-9A-HJ-NP-Za-km-z]{32,64}$/)).max(charterListMax),
})

const drainLimit = z.number().int().min(0).max(drainMsMax)

const leaveBody = z.strictObject({ cancel: z.boolean(), drainMs: drainLimit.optional() })

const drainBody = z.strictObject({ cancel: z.boolean(), drainMs: drainLimit })

const orderBody = z.strictObject({
  signed: z.string().regex(/^([0-9a-f]{2})+$/),
  secret: z
    .string()
    .regex(/^[0-9a-f]{64}$/)
    .optional(),
  force: z.boolean().optional(),
})

export interface ApiComponents {
  readonly agent: Agent
  readonly network: Pick<Network, 'peers' | 'nextCallInMs'>
  readonly distribution: Pick<Distribution, 'kubeconfig'>
  readonly keeper: Pick<NodeController, 'own' | 'drains'>
  /** Undefined: no address of the API is configured. */
  readonly apiAddress?: Pick<ApiAddressController, 'address' | 'condition' | 'report'> | undefined
  readonly siteConfig: Pick<SiteConfig, 'texts'>
  readonly intake: Pick<Intake, 'take' | 'give'>
}

export interface ApiInit {
  readonly socketPath: string
  /** As this machine's file has it. */
  readonly token: NetworkToken
  /** Public keys that may sign images, in PEM; none where no image of muster runs. */
  readonly imageKeys: readonly string[]
}

/** HTTP on a unix socket that only its owner can open. GET only reads; POST asks the core to do something. */
export class ApiServer {
  readonly #components: ApiComponents
  readonly #init: ApiInit
  readonly #conditions = new ConditionLog()
  readonly #dates: Dates
  readonly #server: Server
  #stamping: NodeJS.Timeout | undefined

  constructor(components: ApiComponents, init: ApiInit) {
    this.#components = components
    this.#init = init
    this.#dates = new Dates(() => components.agent.view().now)
    this.#server = createServer((request, response) => {
      this.#answer(request, response).catch((error: unknown) => fail(response, error))
    })
  }

  /** Begins to answer. Throws ERR_PORT_IN_USE if another agent answers at this socket. */
  async start(): Promise<void> {
    const { socketPath } = this.#init
    mkdirSync(dirname(socketPath), { recursive: true, mode: 0o755 })
    if (await isAnswered(socketPath)) throw new MusterError('ERR_PORT_IN_USE', { address: socketPath })
    // Left by an agent that has ended.
    rmSync(socketPath, { force: true })
    await new Promise<void>((resolve, reject) => {
      const before = process.umask(0o177)
      this.#server.once('error', reject)
      this.#server.listen(socketPath, resolve)
      process.umask(before)
    })
    chmodSync(socketPath, 0o600)
    this.#stamping = setInterval(() => this.status(), stampIntervalMs)
  }

  async stop(): Promise<void> {
    clearInterval(this.#stamping)
    // Where another agent answers, the socket is not ours to remove.
    if (!this.#server.listening) return
    this.#server.closeAllConnections()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    rmSync(this.#init.socketPath, { force: true })
  }

  /** The status as of now. A drain that this machine carries out is awaited first. */
  status(): NodeStatus {
    const { agent, network, keeper } = this.#components
    const status = nodeStatus(
      agent.view(),
      {
        bootstrapInToken: this.#init.token.bootstrap !== undefined,
        storeFailure: agent.storeFailure,
        nextCallInMs: network.nextCallInMs(),
        apiAddress: this.#components.apiAddress?.condition,
      },
      this.#conditions,
    )
    const drains = keeper.drains.map(({ message, startedAt }) => ({
      ...waitFor('drain', message),
      since: startedAt,
    }))
    return { ...status, waiting: [...drains, ...status.waiting] }
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '/', 'http://agent')
    if (request.method === 'POST') return this.#carryOut(url.pathname, request, response)
    if (request.method !== 'GET') throw new MusterError('ERR_USAGE', { detail: `no ${request.method} here` })
    const { agent, network, apiAddress } = this.#components
    const view = agent.view()
    switch (url.pathname) {
      case '/livez':
        return send(response, 200, { apiVersion, kind: 'Health', ok: true })
      case '/readyz': {
        const { ready, waiting } = this.status()
        const health = { apiVersion, kind: 'Health', ok: ready, waiting }
        return send(response, ready ? 200 : 503, this.#dates.addTo(health))
      }
      case '/v1/status':
        return send(response, 200, this.#dates.addTo(presentStatus(view, this.status(), apiAddress?.report)))
      case '/v1/watch':
        return this.#watch(request, response)
      case '/v1/why':
        return send(response, 200, { apiVersion, kind: 'Why', items: why(this.status(), view.now) })
      case '/v1/members':
        return send(response, 200, this.#dates.addTo(presentMembers(view)))
      case '/v1/peers':
        return send(response, 200, presentPeers(view, network.peers()))
      case '/v1/conditions':
        return send(response, 200, this.#dates.addTo(presentConditions(view, this.status())))
      case '/v1/addresses':
        return send(response, 200, presentAddresses(view))
      case '/v1/plan': {
        const plan = presentPlan(view)
        if (plan === undefined) throw notYet('there is no certified plan yet')
        return send(response, 200, plan)
      }
      case '/v1/explain': {
        if (view.chain.newest === undefined) throw notYet('there is no certified plan yet')
        const wanted = url.searchParams.get('node') ?? ''
        const explanation = presentExplanation(view, wanted)
        const detail = `the plan has no machine ${wanted}: see \`muster get plan\``
        if (explanation === undefined) throw new MusterError('ERR_USAGE', { detail })
        return send(response, 200, explanation)
      }
      case '/v1/spec':
        return send(response, 200, presentSpec(view, this.#init.token.operatorKey))
      case '/v1/access':
        return send(response, 200, this.#dates.addTo(presentAccess(view, this.#init.token)))
      case '/v1/rollout':
        return send(response, 200, presentRollout(view, this.#init.token.operatorKey, Date.now() / 1_000))
      case '/v1/site-config':
        return this.#siteConfig(response)
      case '/v1/image-keys': {
        const keys = this.#init.imageKeys
        return send(response, 200, { apiVersion, kind: 'ImageKeys', keys } satisfies ImageKeysResource)
      }
      case '/v1/token':
        return send(response, 200, presentToken(view, this.#init.token))
      case '/v1/identity':
        return send(response, 200, presentIdentity(view, this.#init.token.operatorKey))
      case '/v1/kubeconfig':
        return this.#kubeconfig(response)
      default:
        throw new MusterError('ERR_USAGE', { detail: `the agent has no ${url.pathname}` })
    }
  }

  async #siteConfig(response: ServerResponse): Promise<void> {
    const { agent, siteConfig } = this.#components
    const { state, config } = presentRollout(agent.view(), this.#init.token.operatorKey, Date.now() / 1_000)
    const texts = await siteConfig.texts()
    // Nobody begins with one that has failed.
    const ordered = state === 'halted' ? undefined : texts.find((each) => digestOf(each) === config?.id)
    const text = ordered ?? texts.at(-1)
    if (text === undefined) throw notYet('no file of this machine has a token')
    return send(response, 200, { apiVersion, kind: 'SiteConfig', text } satisfies SiteConfigResource)
  }

  async #kubeconfig(response: ServerResponse): Promise<void> {
    const { agent, distribution, apiAddress } = this.#components
    const view = agent.view()
    const { plan, assignment } = this.status()
    if (plan?.phase !== 'active') throw notYet('there is no active cluster yet, so there is no kubeconfig')
    const own = assignment?.address4 ?? view.overlay?.address4 ?? '127.0.0.1'
    // Clients refuse a server whose certificate does not contain the address.
    const shared = view.spec.k3s.tlsSan.find((name) => name === apiAddress?.address)
    const kubeconfig = await distribution.kubeconfig(serverUrl(shared ?? own))
    if (kubeconfig === undefined && assignment?.role === 'worker') {
      const servers = serversOf(view.chain.newest!.plan.body.assignments).map(({ name }) => name)
      throw new MusterError('ERR_USAGE', {
        detail: `a worker has no kubeconfig: run this on a server (${servers.toSorted().join(', ')})`,
      })
    }
    if (kubeconfig === undefined) throw notYet('k3s has not written its kubeconfig yet')
    return send(response, 200, { apiVersion, kind: 'Kubeconfig', kubeconfig })
  }

  async #carryOut(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { intake } = this.#components
    const piece = /^\/v1\/releases\/([0-9a-f]{64})$/.exec(path)?.[1]
    if (piece !== undefined) {
      await intake.give(piece, request)
      return send(response, 200, { apiVersion, kind: 'Piece' })
    }
    const text = await readBody(request)
    if (path === '/v1/releases') return intake.take(releasesOf(text), response, errorResource)
    if (path === '/v1/drain') return this.#drain(text, response)
    const answer = await (path === '/v1/leave'
      ? this.#leave(text, response)
      : this.#request(requestOf(path, text), response))
    return send(
      response,
      answer.accepted ? 200 : 409,
      answer.accepted ? { apiVersion, kind: 'OrderAnswer', ...answer } : refusedOrder(answer),
    )
  }

  #request(wish: LocalRequest, response: ServerResponse): Promise<LocalAnswer> {
    return this.#components.agent.request(wish, () => !response.destroyed)
  }

  #leave(text: string, response: ServerResponse): Promise<LocalAnswer> {
    const body = leaveBody.safeParse(parsed(text))
    if (!body.success)
      throw new MusterError('ERR_USAGE', {
        detail: 'a leave request is {"cancel": false, "drainMs": 300000}',
      })
    const { cancel, drainMs } = body.data
    const { own } = this.#components.keeper
    if (!cancel && drainMs !== undefined) return own.leave(drainMs)
    own.stay()
    return this.#request({ kind: 'leave', cancel }, response)
  }

  #drain(text: string, response: ServerResponse): void {
    const body = drainBody.safeParse(parsed(text))
    if (!body.success)
      throw new MusterError('ERR_USAGE', { detail: 'a drain is {"cancel": false, "drainMs": 300000}' })
    const { cancel, drainMs } = body.data
    const { own } = this.#components.keeper
    if (cancel) own.stay()
    const progress = cancel ? { isOver: true, message: 'pods may come again' } : own.restart(drainMs)
    const { isOver: over, message } = progress
    return send(response, 200, { apiVersion, kind: 'Drain', over, message } satisfies DrainResource)
  }

  #watch(request: IncomingMessage, response: ServerResponse): void {
    response.writeHead(200, { 'content-type': 'application/x-ndjson' })
    let last = ''
    let sentAt = 0
    let timer: NodeJS.Timeout | undefined
    const write = (): void => {
      timer = undefined
      // A watcher that does not read, such as a suspended terminal, later gets only the newest status.
      if (response.writableNeedDrain) return
      sentAt = performance.now()
      const { agent, apiAddress } = this.#components
      const resource = presentStatus(agent.view(), this.status(), apiAddress?.report)
      // Times that merely advance are not a change.
      const content = JSON.stringify(resource, (key, value: unknown) =>
        key === 'now' || key === 'retryAt' ? undefined : value,
      )
      if (content === last) return
      last = content
      response.write(`${JSON.stringify(this.#dates.addTo(resource))}\n`)
    }
    const writeSoon = (): void => {
      timer ??= setTimeout(write, Math.max(0, sentAt + watchIntervalMs - performance.now()))
    }
    write()
    response.on('drain', writeSoon)
    const stop = this.#components.agent.watch(writeSoon)
    request.on('close', () => {
      response.off('drain', writeSoon)
      clearTimeout(timer)
      stop()
    })
  }
}

function isAnswered(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(socketPath, () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', () => resolve(false))
  })
}

/** Turns a POST into a request to the core. Throws ERR_USAGE. */
function requestOf(path: string, text: string): LocalRequest {
  switch (path) {
    case '/v1/order': {
      const body = orderBody.safeParse(parsed(text))
      if (!body.success) throw new MusterError('ERR_USAGE', { detail: 'an order is {"signed": "<hex>"}' })
      const { signed, secret, force } = body.data
      return {
        kind: 'order',
        signed: decodeOrder(signed),
        ...(secret === undefined ? {} : { secret }),
        ...(force === undefined ? {} : { isForced: force }),
      }
    }
    case '/v1/start': {
      const body = startBody.safeParse(parsed(text))
      if (!body.success)
        throw new MusterError('ERR_USAGE', { detail: 'a start is {"without": ["<node id>"]}' })
      return { kind: 'go-on-without', without: body.data.without }
    }
    case '/v1/identity/keep':
      return { kind: 'keep-identity' }
    default:
      throw new MusterError('ERR_USAGE', { detail: `no POST ${path} here` })
  }
}

const releasesCodec: Codec<ReleasesRequest> = struct({
  image: nullable(releaseCodec),
  config: nullable(releaseCodec),
})

function releasesOf(text: string): ReleasesRequest {
  try {
    return releasesCodec.read(parsed(text), '')
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new MusterError('ERR_USAGE', { detail: `the releases are ${error.message}` })
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function decodeOrder(hex: string): SignedStatement {
  try {
    return decodeStrict(signedStatementCodec, Buffer.from(hex, 'hex'))
  } catch (error) {
    if (error instanceof CodecError)
      throw new MusterError('ERR_USAGE', { detail: `the order is ${error.message}` })
    throw error
  }
}

function notYet(detail: string): MusterError {
  return new MusterError('ERR_NOT_READY', { detail: `${detail[0]?.toUpperCase()}${detail.slice(1)}.` })
}

function refusedOrder(answer: { reason: string; message: string }): ErrorResource {
  const error = new MusterError('ERR_ORDER_REFUSED', { detail: answer.message })
  return {
    apiVersion,
    kind: 'Error',
    code: error.code,
    message: error.message,
    hint: error.hint,
    exitCode: 1,
  }
}

function send(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify(body)}\n`)
}

const statusByCode: Partial<Record<ErrorCode, number>> = { ERR_USAGE: 400, ERR_NOT_READY: 404 }

function fail(response: ServerResponse, error: unknown): void {
  if (response.headersSent) return void response.end()
  const known = error instanceof MusterError ? error : undefined
  send(response, known === undefined ? 500 : (statusByCode[known.code] ?? 500), errorResource(error))
}

function errorResource(error: unknown): ErrorResource {
  const known = error instanceof MusterError ? error : undefined
  return {
    apiVersion,
    kind: 'Error',
    code: known?.code ?? 'ERR_INTERNAL',
    message: known?.message ?? errorText(error),
    hint: known?.hint ?? 'This is a defect of muster: please report it with the agent’s log.',
    exitCode: known?.exitCode ?? 1,
  }
}

async function readBody(request: IncomingMessage): Promise<string> {
  let body = ''
  for await (const part of request) {
    body += String(part)
    if (body.length > bodyBytesMax) throw new MusterError('ERR_USAGE', { detail: 'the body is too long' })
  }
  return body
}
