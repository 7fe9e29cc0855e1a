/**
 * muster as a library.
 *
 * `MusterClient` operates a cluster, as the `muster` command does (docs/reference/api.md).
 * `runAgent` does what `muster agent` does. `readConfig` checks cloud-config files. `ClusterNode` is the core without
 * I/O: give it each `Input` with `handle`, apply the `Effect`s of `drain` in order, and give it
 * `{ kind: 'deadline' }` at `nextDeadline`.
 *
 * @packageDocumentation
 */
export type { AgentOptions } from './agent/options.ts'
export { runAgent } from './agent/main.ts'
export { AgentError } from './api/call.ts'
export type * from './api/alert-resources.ts'
export type * from './api/fleet-resources.ts'
export type * from './api/app-resources.ts'
export type * from './api/netboot-resources.ts'
export type * from './api/resources.ts'
export type { RequestOf, ResponseOf, Route, Routes } from './api/routes.ts'
export type * from './api/site-resources.ts'
export type * from './api/volume-resources.ts'
export { MusterClient } from './client/client.ts'
export type { SpecChange } from './client/spec-changes.ts'
export type * from './client/types.ts'
export type { AgentConfig, Diagnostic } from './config/index.ts'
export { configSchema, formatDiagnostic, readConfig } from './config/index.ts'
export type { Effect } from './core/effect.ts'
export type { Input } from './core/input.ts'
export type { NodeInit, NodeView } from './core/node.ts'
export { ClusterNode } from './core/node.ts'
export type { Admission } from './core/model/access.ts'
export type { Condition, Waiting } from './core/model/condition.ts'
export type { Crypto } from './core/model/crypto.ts'
export type { CertifiedPlan, ClusterPlan, NodeAssignment, NodeRole } from './core/model/plan.ts'
export type { MachineProtection } from './core/model/protection.ts'
export { causeText } from './core/planner/sentences.ts'
export { parseWindow } from './client/rollout/window.ts'
export type { Release, RolloutStrategy } from './core/model/rollout.ts'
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
