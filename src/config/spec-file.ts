import { orElse } from '../core/model/or-else.ts'
import type { ClusterSpec, K3sSpec } from '../core/model/spec.ts'
import { withSettings } from './new-machine.ts'
import { readConfig } from './read.ts'
import { timerFields } from './schema/muster.ts'

// Where a configuration file has the settings of the cluster.

type Written = string | readonly string[]

function flagsOf(flags: K3sSpec['serverArgs']): readonly string[] {
  return Object.entries(flags).flatMap(([name, values]) => values.map((value) => `--${name}=${value}`))
}

function durationText(ms: number): string {
  if (ms % 60_000 === 0) return `${ms / 60_000}m`
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`
}

/** Each setting that can change after bootstrap: its key in the spec, its key in a file, and its value there. */
function placesOf({
  controlPlane,
  k3s,
  timers,
  lan,
}: ClusterSpec): readonly (readonly [string, string, Written])[] {
  return [
    ['controlPlane', 'muster.control_plane', String(controlPlane)],
    ['k3s.version', 'muster.k3s.version', k3s.version],
    ['k3s.disable', 'muster.k3s.disable', k3s.disable],
    ['k3s.tlsSan', 'muster.k3s.tls_san', k3s.tlsSan],
    ['k3s.serverArgs', 'muster.k3s.server_args', flagsOf(k3s.serverArgs)],
    ['k3s.agentArgs', 'muster.k3s.agent_args', flagsOf(k3s.agentArgs)],
    ...Object.entries(lan ?? {})
      .filter(([, value]) => value !== '')
      .map(
        ([key, value]) =>
          [`lan.${key}`, `muster.lan.${key}`, key === 'prefix' ? String(value) : (value as Written)] as const,
      ),
    ...Object.entries(timerFields).map(
      ([key, field]) => [`timers.${field}`, `muster.timers.${key}`, durationText(timers[field])] as const,
    ),
  ]
}

/** How a file states these keys of a spec, such as `k3s.serverArgs.node-label`. */
export function fileSettingsOf(
  spec: ClusterSpec,
  keys: readonly string[],
): Readonly<Record<string, Written>> {
  const places = placesOf(spec).filter(([own]) =>
    keys.some((key) => `${key}.`.startsWith(`${own}.`) || own.startsWith(`${key}.`)),
  )
  return Object.fromEntries(places.map(([, key, value]) => [key, value]))
}

/** A file with the values that a spec has for these keys. Undefined if that would make it invalid. */
export function withSpec(text: string, spec: ClusterSpec, keys: readonly string[]): string | undefined {
  if (keys.length === 0) return text
  const changed = orElse(() => withSettings(text, fileSettingsOf(spec, keys)), undefined)
  return changed !== undefined && readConfig([{ path: '', text: changed }]).config ? changed : undefined
}
