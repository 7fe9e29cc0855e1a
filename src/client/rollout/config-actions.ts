import { isStaticAddress } from '../../config/site-file.ts'
import type { HardwareItem } from '../../api/machine-resources.ts'
import type { RolloutItem } from '../../api/resources.ts'
import {
  actionFor,
  type AgentConfig,
  type ChangeAction,
  type ConfigReading,
  readConfig,
  strongest,
} from '../../config/index.ts'
import { listed } from '../../core/status/phrases.ts'
import { MusterError } from '../../errors/index.ts'

// What a new site file means for each machine.

export type Node = Pick<RolloutItem, 'nodeId' | 'name'> & {
  readonly hasImage: boolean
  /** Whether it runs 0.6.0 or later. An older one reboots for every change. */
  readonly canReload: boolean
  readonly report: HardwareItem['report']
}

export interface NodeActions {
  /** By node id. Undefined: that depends on rules, and the node has not told what its hardware is. */
  readonly actions: ReadonlyMap<string, ChangeAction | undefined>
  /** The rules that match none of the nodes; empty unless all have told. */
  readonly unmatched: readonly string[]
  /** The files of nodes that override the rules for them, as `50_own.yaml on h2`. */
  readonly overriding: readonly string[]
}

/** Throws ERR_SITE_CONFIG if the rules would break these nodes. */
export function actionsOf(before: string, after: string, nodes: readonly Node[]): NodeActions {
  const readerOf = (text: string): ((node: Node) => ConfigReading) => {
    const [ofImage, ofAgent] = (['machine', 'agent'] as const).map((reader) =>
      readConfig([{ path: 'site.yaml', text }], reader),
    )
    return ({ report, hasImage }) => {
      const general = (hasImage ? ofImage : ofAgent)!
      return (
        (report &&
          general.on?.(
            report.hardware,
            report.ownFiles.map(({ digest }) => digest),
          )) ??
        general
      )
    }
  }
  const [readBefore, readAfter] = [readerOf(before), readerOf(after)]
  const all = nodes.map((node) => ({ ...node, was: readBefore(node), is: readAfter(node) }))
  refuseBroken(
    all.filter(({ report }) => report !== null),
    all.length,
  )
  const actionOf = ({
    was,
    is,
    report,
    hasImage,
    canReload,
  }: (typeof all)[number]): ChangeAction | undefined => {
    if (report === null && (was.rules ?? is.rules)) return undefined
    const reader = hasImage ? 'machine' : 'agent'
    const own =
      was.config && is.config ? actionFor(was.config, is.config, reader, report?.hasOwnAccounts) : 'reboot'
    if (own === 'nothing') return own
    if (!hasImage) return 'agent'
    return canReload ? strongest(own, report?.pending ?? 'nothing') : 'reboot'
  }
  const matched = new Set(all.flatMap(({ is }) => is.rules?.matched ?? []))
  const names = all.every(({ report }) => report !== null) ? (all[0]?.is.rules?.all ?? []) : []
  return {
    actions: new Map(all.map((node) => [node.nodeId, actionOf(node)])),
    overriding: all.flatMap(({ name, report, is: { rules } }) =>
      (rules?.matched.length ? (report?.ownFiles ?? []) : [])
        .filter(({ digest }) => !rules?.digests.includes(digest))
        .map((file) => `${file.name} on ${name}`),
    ),
    unmatched: names.filter((name) => !matched.has(name)),
  }
}

/** @param count of all nodes, with those that have not told */
function refuseBroken(nodes: readonly (Node & { readonly is: ConfigReading })[], count: number): void {
  const refuse = (detail: string): never => {
    throw new MusterError('ERR_SITE_CONFIG', { detail })
  }
  for (const { name, is } of nodes) {
    const error = is.diagnostics.find(({ severity }) => severity === 'error')
    const fault = is.rules?.conflicts[0] ?? (error && `${error.path} (line ${error.line}) ${error.message}`)
    if (fault !== undefined) refuse(`on ${name}, ${fault}`)
  }
  const named = nodes.filter(({ is }) => is.rules?.givesName && !is.config?.hostname?.includes('{{'))
  for (const [hostname, same] of Map.groupBy(named, ({ is }) => is.config?.hostname))
    if (same.length > 1)
      refuse(`its rules give the hostname ${hostname} to ${listed(same.map(({ name }) => name))}`)
  const addressed = nodes.flatMap(({ name, is: { config, rules } }) =>
    (rules?.matched.length && config ? addressesIn(config) : []).map((what) => ({ name, what })),
  )
  for (const same of Map.groupBy(addressed, ({ what }) => what).values())
    if (new Set(same.map(({ name }) => name)).size > 1)
      refuse(`its rules give one address to ${listed(same.map(({ name }) => name))}`)
  const canServe = ({ is: { config, rules } }: (typeof nodes)[number]): boolean =>
    rules === undefined ||
    (config?.k3s.enabled === true && config.roles.includes('control-plane') && !config.isWitness)
  if (
    count > 0 &&
    nodes.length === count &&
    !nodes.some(canServe) &&
    nodes.some(({ is }) => is.rules?.matched.length)
  )
    refuse('its rules leave no node that may be a server')
}

function addressesIn({ machine, listen }: AgentConfig): readonly string[] {
  const files = machine.writeFiles.flatMap(({ path, content = '' }) =>
    path.endsWith('.network') && isStaticAddress(content) ? content : [],
  )
  return [...files, ...listen.announce]
}
