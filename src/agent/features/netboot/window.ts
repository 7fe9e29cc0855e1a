import { randomBytes } from 'node:crypto'
import type {
  NetbootMachine,
  NetbootRequest,
  NetbootResource,
  NetbootTerms,
} from '../../../api/netboot-resources.ts'
import { apiVersion } from '../../../api/resources.ts'
import type { BootProcess, StartBootServer } from '../../../components/netboot.ts'
import { configForNewMachine, machineKeysChanged, readConfig } from '../../../config/index.ts'
import { refusalOf, trustOf } from '../../../core/model/trust.ts'
import type { NodeView } from '../../../core/node.ts'
import { counted, formatAge } from '../../../core/status/phrases.ts'
import { MusterError } from '../../../errors/index.ts'
import { presentToken } from '../../api/present-access.ts'
import type { Controller } from '../../runtime/controller.ts'
import type { Context, Uses } from '../../runtime/feature.ts'

interface NetbootInit extends Uses<'view' | 'token' | 'crypto' | 'now' | 'logger' | 'signal'> {
  readonly siteFile: () => Promise<string | undefined>
  /** Undefined unless this is the muster OS. */
  readonly start: StartBootServer | undefined
}

interface OpenedWindow {
  readonly terms: NetbootTerms
  readonly signer: string
  readonly token: string
  readonly server: BootProcess
  readonly endsAt: number
  readonly machines: ReadonlyMap<string, NetbootMachine>
  closed: string
}

/** Per-node keys that two machines must not share. The others apply as they would from one ISO. */
const addressKey = /^write_files\.|\.(external_ip|announce)$/

export function netbootOf(context: Context): Netboot {
  const netboot = new Netboot({
    ...context,
    siteFile: async () => (await context.ownConfig.site.own())?.text,
    start: context.installations && context.startBootServer,
  })
  context.runtime.start(netboot)
  return netboot
}

/** Boots new machines from this node, inside a window that an operator has signed. Nothing is stored: a restart closes it. */
export class Netboot implements Controller {
  readonly name = 'netboot'
  readonly everyMs = 2_000
  readonly #init: NetbootInit
  #nonce = newNonce()
  #window: OpenedWindow | undefined
  #lastChange: Promise<unknown> = Promise.resolve()

  constructor(init: NetbootInit) {
    this.#init = init
  }

  reconcile(): void {
    if (this.#window?.closed !== '') return
    const { server, signer, token } = this.#window
    if (!this.#isOperator(signer)) server.stop('the key that signed it was removed')
    else if (this.#currentToken() !== token) server.stop('the token has changed')
  }

  status(): NetbootResource {
    const { networkId, self: nodeId } = this.#init.view()
    const about = { apiVersion, kind: 'Netboot', networkId, nodeId, nonce: this.#nonce } as const
    if (this.#window === undefined) return { ...about, window: null }
    const { terms, server, endsAt, machines, closed } = this.#window
    const secondsLeft = closed === '' ? Math.max(0, Math.round((endsAt - this.#init.now()) / 1_000)) : 0
    return {
      ...about,
      window: { ...server.serving, terms, closed, secondsLeft, machines: [...machines.values()] },
    }
  }

  /** Replaces the current window. Throws ERR_ORDER_REFUSED, ERR_NETBOOT. */
  open(request: NetbootRequest): Promise<NetbootResource> {
    return this.#change(async () => {
      const { start, view, logger } = this.#init
      const { terms, signer } = request
      this.#authorize(request)
      if (this.#init.signal.aborted) throw cannot('the agent is stopping', 'Try again.')
      if (start === undefined)
        throw cannot('this node does not run the muster OS', 'Use `muster netboot ISO` instead.')
      const token = this.#currentToken()
      const config = await this.#config(token, request.voucher)
      await this.#stop('a new one replaces it')
      const machines = new Map<string, NetbootMachine>()
      const server = await start(
        { terms, interface: request.interface, config, barred: nodeAddresses(view()) },
        (machine) => {
          machines.set(machine.mac, machine)
          if (machine.state === 'served')
            logger.info(
              { reason: 'NetbootServed' },
              `booted the machine ${machine.mac}, which ${machine.detail}`,
            )
        },
      )
      const endsAt = this.#init.now() + terms.seconds * 1_000
      const window = { terms, signer, token, server, endsAt, machines, closed: '' }
      this.#window = window
      const scope = `${counted(terms.machines, 'machine')} and ${formatAge(terms.seconds * 1_000)}`
      logger.info(
        { reason: 'NetbootOpened' },
        `opened a network boot window for ${scope}, signed by the key ${signer.slice(0, 12)}`,
      )
      void server.ended.then((reason) => {
        window.closed = reason
        logger.info({ reason: 'NetbootClosed' }, `closed the network boot window: ${reason}`)
      })
    })
  }

  close(reason: string): Promise<NetbootResource> {
    return this.#change(() => this.#stop(reason))
  }

  /** One at a time: a window that is still opening must not outlive a request to close it. */
  async #change(work: () => Promise<void>): Promise<NetbootResource> {
    const done = this.#lastChange.then(work)
    this.#lastChange = done.catch(() => undefined)
    await done
    return this.status()
  }

  async #stop(reason: string): Promise<void> {
    this.#window?.server.stop(reason)
    await this.#window?.server.ended
  }

  #authorize({ terms, signer, signature }: NetbootRequest): void {
    const { networkId, nodeId, nonce } = this.status()
    const claim = { networkId, nodeId, nonce, terms }
    if (
      !this.#isOperator(signer) ||
      !this.#init.crypto.verifyOperator(signer, 'muster/netboot/1', claim, Buffer.from(signature, 'hex'))
    )
      throw new MusterError('ERR_ORDER_REFUSED', {
        detail: 'it is not signed by an operator key for this node, or was used before',
      })
    this.#nonce = newNonce()
  }

  #isOperator(key: string): boolean {
    const { view, token } = this.#init
    return refusalOf(trustOf(view().chain.newest?.plan.body ?? token), { key }) === undefined
  }

  #currentToken(): string {
    return presentToken(this.#init.view(), this.#init.token).token
  }

  async #config(token: string, voucher: string): Promise<string> {
    const instead = 'Open the window on another node, or use `muster netboot ISO --config FILE`.'
    const site = await this.#init.siteFile()
    if (site === undefined) throw cannot('this node has no site file in /config/cloud-config', instead)
    const own = machineKeysChanged('', site).find((key) => addressKey.test(key))
    if (own !== undefined)
      throw cannot(
        `the site file of this node has an address in ${own}, which every new machine would share`,
        instead,
      )
    const text = configForNewMachine(site, {
      token,
      voucher,
      isJoining: this.#init.view().chain.newest !== undefined,
    })
    const error = readConfig([{ path: 'site.yaml', text }], 'machine', [], 'new').diagnostics.find(
      ({ severity }) => severity === 'error',
    )
    if (error !== undefined)
      throw cannot(`the site file alone is not valid: ${error.path} ${error.message}`, instead)
    return text
  }
}

/** Not of nodes that are down: a machine that replaces one may get its address. */
function nodeAddresses({ membership }: NodeView): readonly string[] {
  return membership.members
    .filter(({ liveness }) => liveness === 'alive')
    .flatMap(({ record }) =>
      record.endpoints.flatMap((endpoint) => /^\/ip4\/([\d.]+)\//.exec(endpoint)?.[1] ?? []),
    )
}

function newNonce(): string {
  return randomBytes(16).toString('hex')
}

function cannot(detail: string, remedy: string): MusterError {
  return new MusterError('ERR_NETBOOT', { detail, remedy })
}
