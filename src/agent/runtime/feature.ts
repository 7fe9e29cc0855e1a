import type { Route } from '../../api/routes.ts'
import type { Components, Logger } from '../../components/index.ts'
import type { AgentConfig } from '../../config/index.ts'
import type { Waiting } from '../../core/model/condition.ts'
import type { Hash, NodeId } from '../../core/model/ids.ts'
import type { NodeGlance, NodeView } from '../../core/node/node-view.ts'
import type { ConditionDraft } from '../../core/status/condition-log.ts'
import type { NodeStatus } from '../../core/status/types.ts'
import type { NetworkKeys } from '../../core/token/key-schedule.ts'
import type { NetworkToken } from '../../core/token/token.ts'
import type { Agent } from '../agent.ts'
import type { Dates } from '../api/dates.ts'
import type { Handlers } from '../api/server.ts'
import type { LogTap } from '../features/events/log-tap.ts'
import type { K3sSteps } from '../local-k3s.ts'
import type { AgentOptions } from '../options.ts'
import type { OwnConfig } from '../own-config.ts'
import type { Controller } from './controller.ts'
import type { Runtime } from './runtime.ts'

/** What a feature can use: the ports, and this start of the agent. */
export interface Context extends Components, Pick<AgentOptions, 'root' | 'services'> {
  readonly config: AgentConfig
  readonly ownConfig: OwnConfig
  /** The token in this node's configuration, and what is derived from it. */
  readonly token: NetworkToken
  readonly keys: NetworkKeys
  readonly logger: Logger
  readonly tap: LogTap
  readonly agent: Agent
  readonly runtime: Runtime
  readonly dates: Dates
  /** Milliseconds of a monotonic clock, and those at which this start began. */
  readonly now: () => number
  readonly startedAt: number
  readonly view: () => NodeView
  /** The plan and the members. It costs less than `view`. */
  readonly glance: () => NodeGlance
  readonly connected: () => readonly NodeId[]
  /** With the conditions of all features, so it works only once they exist. */
  readonly status: () => NodeStatus
  /** Aborts when the agent stops or restarts. */
  readonly signal: AbortSignal
  /** Restarts the agent within this process. With an error, this start counts as failed. */
  readonly restart: (error?: unknown) => void
}

export type Uses<Key extends keyof Context> = Pick<Context, Key>

/** What a folder of `features/` adds to the agent. It serves its peer protocol, if it has one, when it is created. */
export interface Feature {
  readonly controllers?: readonly Controller[]
  readonly routes?: Partial<Handlers>
  conditions?(view: NodeView): readonly (ConditionDraft | undefined)[]
  waiting?(): readonly Waiting[]
  /** A chunk for a peer, by its SHA-256. Features are asked in turn, so a miss must be quick. */
  readChunk?(chunk: Hash): Promise<Uint8Array | undefined>
  /** Stands between the core and k3s, for example to delay a step. */
  aroundK3s?(k3s: K3sSteps): K3sSteps
  /** Called before the core's first turn, and before any controller runs. */
  start?(): Promise<void> | void
  /** Called after the signal has aborted. @param isClean the agent was asked to stop, and has not failed */
  stop?(isClean: boolean): Promise<void> | void
}

/** A feature that has a handler for every route at and below these paths. */
export interface Serving<Path extends string> extends Feature {
  readonly routes: Pick<
    Handlers,
    Extract<Route, `${'GET' | 'POST'} ${'' | '/v1'}/${Path}${'' | `/${string}`}`>
  >
}

/** Reads a chunk from whichever feature has it. The one that had the last chunk comes first: a miss may search a disk. */
export function chunkReaderOf(all: readonly Feature[]): (chunk: Hash) => Promise<Uint8Array | undefined> {
  let sources = all.filter((feature) => 'readChunk' in feature)
  return async (chunk) => {
    for (const feature of sources) {
      const bytes = await feature.readChunk?.(chunk).catch(() => undefined)
      if (bytes === undefined) continue
      sources = [feature, ...sources.filter((other) => other !== feature)]
      return bytes
    }
    return undefined
  }
}

type RoutesIn<List extends readonly unknown[]> = Route &
  { [At in keyof List]: List[At] extends { readonly routes: infer Own } ? keyof Own : never }[number]

/** Leaves out the features that are not used. The type of `routes` has only those that are always served. */
export function assemble<const List extends readonly (Feature | false | undefined)[]>(
  list: List,
): { readonly all: readonly Feature[]; readonly routes: Pick<Handlers, RoutesIn<List>> } {
  const all = list.filter((feature) => typeof feature === 'object')
  return { all, routes: Object.assign({}, ...all.map(({ routes }) => routes)) as Handlers }
}
