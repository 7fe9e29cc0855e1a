import { setTimeout as sleep } from 'node:timers/promises'
import { fingerprint } from '../client/admission.ts'
import type { MusterClient } from '../client/client.ts'
import { isNodeId } from '../client/input.ts'
import { printable } from '../client/review.ts'
import type { RequestOptions, SigningReview } from '../client/types.ts'
import { addressesIn } from '../core/node/blocked-addresses.ts'
import { spanText } from '../core/status/phrases.ts'
import { MusterError, usage } from '../errors/index.ts'
import type { Board } from './board.ts'
import type { Action } from './messages.ts'

export type SignedAction = Extract<Action, { readonly site: string }>

/** The operator at the command's terminal. */
export interface Operator {
  /** Shows a text, and asks whether to sign. */
  readonly ask: (text: string) => Promise<boolean>
  readonly tell: (line: string) => void
  /** Runs a request that replaces the token, and saves the new one. */
  readonly withNewToken: <Result>(request: (options: RequestOptions) => Promise<Result>) => Promise<Result>
}

/** How long to wait for the plan that has an admitted machine. */
const joinsWithinMs = 30_000

/** Turns the page's actions into signed requests, one at a time. Whatever cannot be undone needs a yes at the terminal. */
export class Signer {
  readonly #board: Board
  readonly #operator: Operator
  readonly #signal: AbortSignal
  #isBusy = false
  /** The addresses of a ban that the operator has just seen. */
  #approved: readonly string[] | undefined

  constructor(board: Board, operator: Operator, signal: AbortSignal) {
    this.#board = board
    this.#operator = operator
    this.#signal = signal
  }

  /** The `confirm` of each client. */
  readonly confirm = async ({ action, nodes, addresses, text }: SigningReview): Promise<boolean> =>
    // A node in the review is one that the agent has put in the place of the id that the operator saw.
    (action === 'ban' &&
      nodes.length === 0 &&
      addresses.every((address) => this.#approved?.includes(address))) ||
    this.atTerminal(() => this.#operator.ask(text))

  /** Tells the page to look at the terminal while a question is open there. */
  async atTerminal<Answer>(question: () => Promise<Answer>): Promise<Answer> {
    this.#board.update({ isAsking: true })
    try {
      return await question()
    } finally {
      this.#board.update({ isAsking: false })
    }
  }

  /** Returns what has happened, as a sentence. */
  async perform(client: MusterClient, action: SignedAction): Promise<string> {
    // An id means the same to every node. A name could be resolved to another machine.
    if ('node' in action && !isNodeId(action.node)) throw usage('the dashboard names nodes by their id')
    if (this.#isBusy) throw usage('another request is still in progress')
    this.#isBusy = true
    const warnings: string[] = []
    try {
      const done = await this.#sign(client, action, {
        signal: this.#signal,
        onEvent: (event) => event.type === 'warning' && warnings.push(`Warning: ${event.message}`),
      })
      const outcome = [done, ...warnings].join(' ')
      this.#operator.tell(printable(`${action.site}: ${outcome}`))
      return outcome
    } finally {
      this.#isBusy = false
      this.#approved = undefined
    }
  }

  async #sign(client: MusterClient, action: SignedAction, options: RequestOptions): Promise<string> {
    switch (action.verb) {
      case 'admit':
        await client.admit([action.node], options)
        return (await this.#joins(client, action.node))
          ? `${fingerprint(action.node)} was admitted, and has joined the cluster.`
          : `${fingerprint(action.node)} was admitted, but has not joined the cluster yet.`
      case 'pause':
        return applied(await client.pauseRollout(options), 'The rollout is paused.')
      case 'resume':
        return applied(await client.resumeRollout(options), 'The rollout has resumed.')
      case 'abort':
        await this.#require(action.site, 'abort the rollout', [
          'Every node keeps what it runs.',
          'The site stops following its channel or its Rollout object, if it has one.',
        ])
        return applied(await client.abortRollout(options), 'The rollout was aborted.')
      case 'ban':
      case 'remove': {
        const node = (await client.nodes(options)).items.find(({ nodeId }) => nodeId === action.node)
        if (node === undefined) throw usage('the site has no such node')
        const name = node.name || node.hostname
        const who = `${name}: fingerprint ${fingerprint(node.nodeId)}, id ${node.nodeId}`
        if (action.verb === 'remove') {
          await this.#require(action.site, 'remove a dead node', [who])
          const { noQuorum, isServer, deadAfterMs } = await client.remove(node.nodeId, options)
          if (noQuorum !== undefined) return `The removal of ${name} is pending. ${noQuorum.message}`
          return `${name} will be removed once it has been silent for ${spanText(deadAfterMs)}${isServer ? ', and another server has replaced it' : ''}.`
        }
        const addresses = addressesIn(node.endpoints)
        await this.#require(action.site, 'ban a node permanently', [
          who,
          ...addresses.map((one) => `blocks ${one}`),
        ])
        this.#approved = addresses
        const result = await this.#operator.withNewToken(({ onEvent, onToken }) =>
          client.ban([node.nodeId], {
            ...options,
            onToken,
            onEvent: (event) => (event.type === 'banned' ? onEvent : options.onEvent)?.(event),
          }),
        )
        if (!result.applied) return `The ban of ${name} is pending. Run \`muster node ban\` to complete it.`
        const done = `${name} is banned. The token is rotated, so make new install media.`
        if (node.role === '') return done
        return client.replaceExposedKeys(options).then(
          (isReplaced) => (isReplaced ? `${done} Kubernetes has new keys.` : done),
          () => `${done} Its keys may still open Kubernetes: run \`muster rekey\`.`,
        )
      }
    }
  }

  /** Throws ERR_NOT_CONFIRMED. */
  async #require(site: string, what: string, lines: readonly string[]): Promise<void> {
    const text = `The page asks to ${what} in ${site}:\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
    if (!(await this.atTerminal(() => this.#operator.ask(text)))) throw new MusterError('ERR_NOT_CONFIRMED')
  }

  async #joins(client: MusterClient, id: string): Promise<boolean> {
    const signal = this.#signal
    for (const giveUpAt = performance.now() + joinsWithinMs; performance.now() < giveUpAt;) {
      const { items } = await client.nodes({ signal })
      if (items.some(({ nodeId, role }) => nodeId === id && role !== '')) return true
      // Before the bootstrap, it may wait for other machines indefinitely.
      if (items.every(({ role }) => role === '')) return false
      await sleep(500, undefined, { signal })
    }
    return false
  }
}

const accepted = 'The request was accepted, but no plan has applied it yet.'

function applied(rollout: { readonly serial: number; readonly applied: number }, done: string): string {
  return rollout.applied >= rollout.serial ? done : accepted
}
