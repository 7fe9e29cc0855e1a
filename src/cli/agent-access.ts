import { join } from 'node:path'
import type { AgentSocket } from '../api/call.ts'
import type { SpecResource } from '../api/resources.ts'
import { MusterError } from '../errors/index.ts'
import type { Invocation } from './command.ts'

/** The agent's default socket, below `--root`. */
const defaultSocket = '/run/muster/agent.sock'

/** Root directory of the machine: `--root`, $MUSTER_ROOT, or an empty text for this machine itself. */
export function rootOf({ flags, terminal }: Pick<Invocation, 'flags' | 'terminal'>): string {
  return flags.text('root') ?? terminal.environment['MUSTER_ROOT'] ?? ''
}

/** The API of the agent that a command is for: of this machine, or of the one that `--host` names. */
export function socketOf(invocation: Pick<Invocation, 'flags' | 'terminal' | 'farAgent'>): AgentSocket {
  return invocation.farAgent ?? socketPathOf(invocation)
}

/** Path of this machine's API socket: `--socket`, $MUSTER_SOCKET, or the default one below `--root` or $MUSTER_ROOT. */
export function socketPathOf(invocation: Pick<Invocation, 'flags' | 'terminal'>): string {
  const { flags, terminal } = invocation
  const socket = flags.text('socket') ?? terminal.environment['MUSTER_SOCKET']
  if (socket !== undefined && socket !== '') return socket
  return join(rootOf(invocation), defaultSocket)
}

/** Sends a GET request to the agent. Throws like `callAgent`. */
export async function ask<T>(invocation: Invocation, path: string): Promise<T> {
  const { callAgent } = await import('../api/call.ts')
  return callAgent<T>(socketOf(invocation), 'GET', path, undefined, { signal: invocation.signal })
}

/** Throws ERR_NO_OPERATOR if the cluster has no operator key, so that nobody can sign an order. */
export function requireOperator({
  operatorKey,
  operators = [operatorKey],
}: Pick<SpecResource, 'operatorKey'> & { readonly operators?: readonly string[] }): void {
  if (operators.every((key) => key === 'none')) throw new MusterError('ERR_NO_OPERATOR')
}
