/**
 * muster as a library.
 *
 * `runAgent` does what `muster agent` does. `readConfig` checks cloud-config files. `ClusterNode` is the core without
 * I/O: give it each `Input` with `handle`, carry out the `Effect`s of `drain` in their order, and hand it
 * `{ kind: 'deadline' }` at `nextDeadline`.
 *
 * @packageDocumentation
 */
export type { AgentOptions } from './agent/main.ts'
export { runAgent } from './agent/main.ts'
export type { AgentConfig, Diagnostic } from './config/index.ts'
export { configSchema, formatDiagnostic, readConfig } from './config/index.ts'
export type { Effect } from './core/effect.ts'
export type { Input } from './core/input.ts'
export type { NodeInit, NodeView } from './core/node.ts'
export { ClusterNode } from './core/node.ts'
export type { Condition, Waiting } from './core/model/condition.ts'
export type { Crypto } from './core/model/crypto.ts'
export type { CertifiedPlan, ClusterPlan, NodeAssignment, NodeRole } from './core/model/plan.ts'
export type { BootstrapSetting, ClusterSpec } from './core/model/spec.ts'
export type {
  Distribution,
  Network,
  NetworkEvent,
  OverlayDevice,
  ServiceManager,
  Store,
  StoredState,
  Write,
} from './core/ports.ts'
export type { ErrorCode } from './errors/index.ts'
export { errorCatalogue, MusterError } from './errors/index.ts'
export { version } from './version.ts'
