import { chmodSync, mkdirSync, rmSync } from 'node:fs'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import type { SiteConfig } from '../../site-config/site-config.ts'
import { digestOf } from '../../site-config/site-config.ts'
import type { LocalAnswer } from '../../core/effect.ts'
import type { LocalRequest } from '../../core/input.ts'
import { serverUrl } from '../../core/k3s/files.ts'
import type { PublicDhtState } from '../../core/model/peer.ts'
import { isWitness } from '../../core/model/member.ts'
import { ConditionLog, waitFor } from '../../core/status/condition-log.ts'
import type { NodeStatus } from '../../core/status/types.ts'
import { why } from '../../core/status/why.ts'
import type { Network, Distribution } from '../../core/ports.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import type { ErrorCode } from '../../errors/index.ts'
import { errorText, MusterError } from '../../errors/index.ts'
import type { Agent } from '../agent.ts'
import type { NodeController } from '../features/nodes/index.ts'
import type { ApiAddressController } from '../features/api-address/index.ts'
import type { TimedK3s } from '../features/clock/timed-k3s.ts'
import type { Encryption } from '../features/encryption/index.ts'
import type { ManifestGuard } from '../features/manifests/guard.ts'
import type { VolumeInventory } from '../features/volumes/index.ts'
import type { Netboot } from '../features/netboot/window.ts'
import { interfaceAddresses, netcheckOf } from '../features/cluster/netcheck.ts'
import type { Components, NetworkInspection } from '../../components/index.ts'
import type { Observing } from '../features/events/index.ts'
import { nodeStatus } from '../status.ts'
import type { BackupService } from '../features/backups/index.ts'
import { receiveBackup, streamBackup, streamTaking } from '../features/backups/index.ts'
import { Dates } from './dates.ts'
import type { Intake } from '../features/releases/intake.ts'
import { decodeSigned, readRequest } from './read-request.ts'
import type { SiteService } from '../features/site/index.ts'
import { streamEvents, streamSite } from '../features/site/index.ts'
import { presentAccess, presentToken } from './present-access.ts'
import { presentRecovery } from './present-recovery.ts'
import { presentRollout } from './present-rollout.ts'
import {
  hostnames,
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
  DrainRequest,
  DrainResource,
  ErrorResource,
  KubeconfigResource,
  LeaveRequest,
  SignedRequestBody,
  SignedRequestResource,
  SiteConfigResource,
} from '../../api/resources.ts'
import { apiVersion } from '../../api/resources.ts'
import type { RequestOf, ResponseOf, Route, StreamRoute } from '../../api/routes.ts'
import type { PodHealth } from '../features/pods/health.ts'

/** Minimum time between two lines for a watcher. */
const watchIntervalMs = 250

/** One handler per route of the table. A stream writes its own response. */
type Handlers = {
  readonly [R in Route]: (
    request: RequestOf<R>,
    response: ServerResponse,
  ) => R extends StreamRoute ? void | Promise<void> : ResponseOf<R> | Promise<ResponseOf<R>>
}

export interface ApiComponents {
  readonly agent: Agent
  readonly network: Pick<Network, 'peers' | 'nextCallInMs'>
  readonly inspectNetwork: () => Promise<NetworkInspection>
  readonly namedRelays?: Components['namedRelays']
  readonly publicDht?: () => PublicDhtState | undefined
  readonly distribution: Pick<Distribution, 'kubeconfig'>
  readonly keeper: Pick<NodeController, 'own' | 'drains'>
  /** Undefined: no address of the API is configured. */
  readonly apiAddress?: Pick<ApiAddressController, 'address' | 'condition' | 'report'> | undefined
  readonly pods?: Pick<PodHealth, 'conditions'>
  readonly backups: BackupService
  readonly site: SiteService
  readonly encryption?: Pick<Encryption, 'condition' | 'recoveryKey'>
  readonly manifests?: Pick<ManifestGuard, 'condition'>
  readonly volumes?: Pick<VolumeInventory, 'items' | 'list'>
  readonly netboot: Pick<Netboot, 'status' | 'open' | 'close'>
  readonly recording?: Pick<Observing, 'onRequest'>
  readonly time?: Pick<TimedK3s, 'conditions' | 'waiting'>
  readonly siteConfig: Pick<SiteConfig, 'texts'>
  readonly intake: Pick<Intake, 'receive' | 'acceptChunk' | 'lookUp'>
}

export interface ApiInit {
  readonly socketPath: string
  /** The addresses that the token or the configuration says to contact first. */
  readonly namedPeers?: readonly string[]
  /** The token in this node's configuration. */
  readonly token: NetworkToken
  /** Public keys that may sign images, in PEM; empty if this machine does not run a muster image. */
  readonly imageKeys: readonly string[]
}

/** HTTP on a unix socket that only its owner can open. GET only reads; POST asks the core to do something. */
export class ApiServer {
  readonly #components: ApiComponents
  readonly #init: ApiInit
  readonly #conditions = new ConditionLog()
  readonly #dates: Dates
  readonly #handlers: Handlers
  readonly #server: Server

  constructor(components: ApiComponents, init: ApiInit) {
    this.#components = components
    this.#init = init
    this.#dates = new Dates(() => components.agent.view().now)
    this.#handlers = this.#createHandlers()
    // The upload of a large backup can take any time.
    this.#server = createServer({ requestTimeout: 0 }, (request, response) => {
      this.#respond(request, response).catch((error: unknown) => fail(response, error))
    })
  }

  /** Starts listening. Throws ERR_PORT_IN_USE if another agent listens on this socket. */
  async start(): Promise<void> {
    const { socketPath } = this.#init
    mkdirSync(dirname(socketPath), { recursive: true, mode: 0o755 })
    if (await isListening(socketPath)) throw new MusterError('ERR_PORT_IN_USE', { address: socketPath })
    // A stale socket of an earlier agent.
    rmSync(socketPath, { force: true })
    await new Promise<void>((resolve, reject) => {
      const before = process.umask(0o177)
      this.#server.once('error', reject)
      this.#server.listen(socketPath, resolve)
      process.umask(before)
    })
    chmodSync(socketPath, 0o600)
  }

  /** Serves a connection that did not come through the socket. */
  accept(connection: Duplex): void {
    this.#server.emit('connection', connection)
  }

  async stop(): Promise<void> {
    // If another agent is listening, the socket is not ours to remove.
    if (!this.#server.listening) return
    this.#server.closeAllConnections()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    rmSync(this.#init.socketPath, { force: true })
  }

  /** The current status. Drains that this node runs come first in `waiting`. */
  status(): NodeStatus {
    const { agent, network, keeper } = this.#components
    const view = agent.view()
    const status = nodeStatus(
      view,
      {
        bootstrapInToken: this.#init.token.bootstrap !== undefined,
        storeFailure: agent.storeFailure,
        nextCallInMs: network.nextCallInMs(),
        dials: network.peers(),
        namedPeers: this.#init.namedPeers,
        relays: this.#components.namedRelays?.(),
        publicDht: this.#components.publicDht?.(),
        apiAddress: this.#components.apiAddress?.condition,
        pods: this.#components.pods?.conditions(view),
        backedUp: this.#components.backups.condition,
        manifestsCurrent: this.#components.manifests?.condition,
        volumes: this.#components.volumes,
        diskEncrypted: this.#components.encryption?.condition(),
        time: this.#components.time?.conditions,
      },
      this.#conditions,
    )
    const drains = keeper.drains.map(({ message, startedAt }) => ({
      ...waitFor('drain', message),
      since: startedAt,
    }))
    return { ...status, waiting: [...drains, ...(this.#components.time?.waiting ?? []), ...status.waiting] }
  }

  #createHandlers(): Handlers {
    const { agent, network, apiAddress, intake, backups, site, encryption, netboot } = this.#components
    const { token, imageKeys } = this.#init
    const dated = <T extends object>(body: T): T => this.#dates.addTo(body)
    return {
      'GET /livez': () => ({ apiVersion, kind: 'Health', ok: true }),
      'GET /readyz': (_, response) => {
        const { ready, waiting } = this.status()
        if (!ready) response.statusCode = 503
        return dated({ apiVersion, kind: 'Health', ok: ready, waiting })
      },
      'GET /v1/status': () => dated(presentStatus(agent.view(), this.status(), apiAddress?.report)),
      'GET /v1/watch': (_, response) => this.#watch(response),
      'GET /v1/site': () => site.refresh('site').then(() => site.site()),
      'GET /v1/site/watch': (_, response) => streamSite(site, response),
      'GET /v1/events': (query) => site.refresh('events').then(() => site.events(query)),
      'GET /v1/events/watch': (query, response) => streamEvents(site, query, response),
      'GET /v1/plans': () => site.refresh('events').then(() => site.plans()),
      'GET /v1/support': ({ node }) => site.support(node),
      'GET /v1/why': () => ({ apiVersion, kind: 'Why', items: why(this.status(), agent.view().now) }),
      'GET /v1/members': () => dated(presentMembers(agent.view())),
      'GET /v1/peers': () => ({
        ...presentPeers(agent.view(), network.peers()),
        relays: (this.#components.namedRelays?.() ?? []).map(({ address: { host, port }, state }) => ({
          host,
          port,
          connected: state === 'connected',
        })),
      }),
      'GET /v1/netcheck': async () => {
        const inspection = await this.#components.inspectNetwork()
        return netcheckOf({ ...inspection, ownHosts: interfaceAddresses(), names: hostnames(agent.view()) })
      },
      'GET /v1/conditions': () => dated(presentConditions(agent.view(), this.status())),
      'GET /v1/addresses': () => presentAddresses(agent.view()),
      'GET /v1/volumes': () => {
        const { volumes } = this.#components
        if (volumes === undefined) throw notYet('this agent keeps no list of volumes')
        return volumes.list(agent.view())
      },
      'GET /v1/plan': () => {
        const plan = presentPlan(agent.view())
        if (plan === undefined) throw notYet('there is no certified plan yet')
        return plan
      },
      'GET /v1/explain': ({ node }) => {
        const view = agent.view()
        if (view.chain.newest === undefined) throw notYet('there is no certified plan yet')
        const explanation = presentExplanation(view, node)
        const detail = `the plan has no node ${node}: see \`muster get plan\``
        if (explanation === undefined) throw new MusterError('ERR_USAGE', { detail })
        return explanation
      },
      'GET /v1/spec': () => presentSpec(agent.view(), token.operatorKey),
      'GET /v1/access': () => dated(presentAccess(agent.view(), token)),
      'GET /v1/rollout': () => presentRollout(agent.view(), token.operatorKey, Date.now() / 1_000),
      'GET /v1/site-config': () => this.#siteConfig(),
      'GET /v1/image-keys': () => ({ apiVersion, kind: 'ImageKeys', keys: imageKeys }),
      'GET /v1/registry-image': ({ reference }) => intake.lookUp(reference),
      'GET /v1/token': () => presentToken(agent.view(), token),
      'GET /v1/recovery': () => {
        const recovery = presentRecovery(agent.view())
        if (recovery === undefined) throw notYet('there is no certified plan yet')
        return recovery
      },
      'GET /v1/recovery-key': ({ node }) => {
        if (encryption === undefined) throw notYet('this agent keeps no recovery keys')
        return encryption.recoveryKey(node)
      },
      'GET /v1/identity': () => presentIdentity(agent.view(), token.operatorKey),
      'GET /v1/kubeconfig': () => this.#kubeconfig(),
      'POST /v1/order': (request, response) => this.#submitSigned(request, response),
      'POST /v1/leave': (request, response) => this.#leave(request, response),
      'POST /v1/drain': (request) => this.#drain(request),
      'POST /v1/start': ({ without }, response) => this.#submit({ kind: 'go-on-without', without }, response),
      'POST /v1/identity/keep': (_, response) => this.#submit({ kind: 'keep-identity' }, response),
      'GET /v1/netboot': () => netboot.status(),
      'POST /v1/netboot/open': (request) => netboot.open(request),
      'POST /v1/netboot/close': () => netboot.close('`muster netboot close` was run'),
      'GET /v1/backups': async () => ({ apiVersion, kind: 'BackupList', items: await backups.list() }),
      'GET /v1/backups/download': ({ id }, response) => streamBackup(backups, id, response, errorResource),
      'POST /v1/backups': (_, response) => streamTaking(backups, response, errorResource),
      'POST /v1/backups/import': async (upload) => {
        await receiveBackup(backups, upload)
        return { apiVersion, kind: 'ImportedBackup' }
      },
      'POST /v1/releases': (releases, response) => intake.receive(releases, response, errorResource),
      'POST /v1/releases/{piece}': (chunk) => {
        intake.acceptChunk(chunk)
        return { apiVersion, kind: 'Piece' }
      },
    }
  }

  async #respond(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(incoming.url ?? '/', 'http://agent')
    const name = `${incoming.method} ${url.pathname}`
    const route = name.replace(/^(POST \/v1\/releases\/)[0-9a-f]{64}$/, '$1{piece}')
    // Clients recognise a route that an older agent does not have by this code.
    if (!this.#isRoute(route))
      throw new MusterError('ERR_USAGE', { detail: `the agent has no route ${name}` })
    const body = await this.#handle(route, await readRequest(route, incoming, url), response)
    if (body !== undefined) send(response, response.statusCode, body)
  }

  #isRoute(name: string): name is Route {
    return Object.hasOwn(this.#handlers, name)
  }

  #handle<R extends Route>(route: R, request: RequestOf<R>, response: ServerResponse): unknown {
    return this.#handlers[route](request, response)
  }

  async #siteConfig(): Promise<SiteConfigResource> {
    const { agent, siteConfig } = this.#components
    const { state, config } = presentRollout(agent.view(), this.#init.token.operatorKey, Date.now() / 1_000)
    const texts = await siteConfig.texts()
    // Do not offer a configuration that has failed as the base for the next one.
    const rolledOut = state === 'halted' ? undefined : texts.find((each) => digestOf(each) === config?.id)
    const text = rolledOut ?? texts.at(-1)
    if (text === undefined) throw notYet('no configuration file on this node contains a token')
    return { apiVersion, kind: 'SiteConfig', text }
  }

  async #kubeconfig(): Promise<KubeconfigResource> {
    const { agent, distribution, apiAddress } = this.#components
    const view = agent.view()
    const { plan, assignment } = this.status()
    if (plan?.phase !== 'active') throw notYet('there is no active cluster yet, so there is no kubeconfig')
    const own = assignment?.address4 ?? view.overlay?.address4 ?? '127.0.0.1'
    // Clients refuse a server whose certificate does not contain the address.
    const shared = view.spec.k3s.tlsSan.find((name) => name === apiAddress?.address)
    const kubeconfig = await distribution.kubeconfig(serverUrl(shared ?? own))
    if (isWitness(view.own) || (kubeconfig === undefined && assignment?.role === 'worker')) {
      const servers = presentMembers(view).items.flatMap((one) =>
        one.role === 'control-plane' && one.witness !== true ? one.name : [],
      )
      const lack = isWitness(view.own) ? 'a witness has no API' : 'a worker has no kubeconfig'
      throw new MusterError('ERR_USAGE', {
        detail: `${lack}: run this on a server (${servers.toSorted().join(', ')})`,
      })
    }
    if (kubeconfig === undefined) throw notYet('k3s has not written its kubeconfig yet')
    return { apiVersion, kind: 'Kubeconfig', kubeconfig }
  }

  async #submit(request: LocalRequest, response: ServerResponse): Promise<SignedRequestResource> {
    return acceptedOrThrow(await this.#components.agent.request(request, () => !response.destroyed))
  }

  async #submitSigned(
    { secret, force, ...body }: SignedRequestBody,
    response: ServerResponse,
  ): Promise<SignedRequestResource> {
    const signed = decodeSigned(body.signed)
    const options = {
      ...(secret === undefined ? {} : { secret }),
      ...(force === undefined ? {} : { isForced: force }),
    }
    const answer = await this.#submit({ kind: 'order', signed, ...options }, response)
    this.#components.recording?.onRequest(signed)
    return answer
  }

  async #leave({ cancel, drainMs }: LeaveRequest, response: ServerResponse): Promise<SignedRequestResource> {
    const { own } = this.#components.keeper
    if (!cancel && drainMs !== undefined) return acceptedOrThrow(await own.leave(drainMs))
    own.stay()
    return this.#submit({ kind: 'leave', cancel }, response)
  }

  #drain({ cancel, drainMs }: DrainRequest): DrainResource {
    const { own } = this.#components.keeper
    if (cancel) own.stay()
    const progress = cancel ? { isOver: true, message: 'the drain is cancelled' } : own.restart(drainMs)
    return { apiVersion, kind: 'Drain', over: progress.isOver, message: progress.message }
  }

  #watch(response: ServerResponse): void {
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
    response.on('close', () => {
      response.off('drain', writeSoon)
      clearTimeout(timer)
      stop()
    })
  }
}

function isListening(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = connect(socketPath, () => {
      probe.destroy()
      resolve(true)
    })
    probe.on('error', () => resolve(false))
  })
}

function notYet(detail: string): MusterError {
  return new MusterError('ERR_NOT_READY', { detail: `${detail[0]?.toUpperCase()}${detail.slice(1)}.` })
}

/** Throws ERR_ORDER_REFUSED if the core has refused a request. */
function acceptedOrThrow({ accepted, reason, message }: LocalAnswer): SignedRequestResource {
  if (!accepted) throw new MusterError('ERR_ORDER_REFUSED', { detail: message })
  return { apiVersion, kind: 'OrderAnswer', accepted, reason, message }
}

function send(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' })
  response.end(`${JSON.stringify(body)}\n`)
}

const statusByCode: Partial<Record<ErrorCode, number>> = {
  ERR_USAGE: 400,
  ERR_NOT_READY: 404,
  ERR_ORDER_REFUSED: 409,
}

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
    hint: known?.hint ?? 'This is a bug in muster. Please report it with the agent’s log.',
    exitCode: known?.exitCode ?? 1,
  }
}
