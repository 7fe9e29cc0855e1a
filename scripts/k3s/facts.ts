import { globSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { generated } from '../../src/adapters/k3s/manifests.ts'
import { isKnownFlag, isOwnedFlag, isServerFlag } from '../../src/config/k3s-flags.ts'

/** What one version of k3s has. */
export interface K3sFacts {
  readonly server: readonly string[]
  readonly agent: readonly string[]
  /** The names that it writes into its directory of manifests. */
  readonly manifests: readonly string[]
  /** Whether containerd's template imports further files. A program's help does not tell. */
  readonly importsDropIns?: boolean
}

/** The help lacks hidden flags, and the manifests that cannot be disabled. */
export function factsOfHelp(server: string, agent: string): K3sFacts {
  const flagsIn = (help: string): string[] =>
    [...help.matchAll(/^ +--([a-z][a-z0-9-]*)/gm)].flatMap(([, name = '']) => (name === 'help' ? [] : name))
  const components = /packaged components.*\(valid \w+: ([^)]+)\)/.exec(server)?.[1]?.split(', ') ?? []
  // ServiceLB is a controller, and the metrics server a directory.
  const manifests = components.flatMap((name) =>
    name === 'servicelb' ? [] : name === 'metrics-server' ? name : `${name}.yaml`,
  )
  return { server: flagsIn(server), agent: flagsIn(agent), manifests }
}

export function factsOfSource(checkout: string): K3sFacts {
  const read = (path: string): string => readFileSync(join(checkout, path), 'utf8')
  const commands = globSync('pkg/cli/cmds/*.go', { cwd: checkout }).map(read).join('')
  const shared = new Map(
    [...commands.matchAll(/(\w+) += &cli\.\w+Flag\{\s*Name: +"([\w-]+)"/g)].map(([, id, name]) => [id, name]),
  )
  /** A list has flags of its own, and names the variables of shared ones. */
  const flagsFrom = (start: string): string[] => {
    const list = commands.split(start)[1]?.split('\n}')[0] ?? ''
    return [...list.matchAll(/Flag\{\s*Name: +"([\w-]+)"|^\s+(\w+),$/gm)].flatMap(
      ([, name, id]) => name ?? shared.get(id) ?? [],
    )
  }
  return {
    server: flagsFrom('var ServerFlags = '),
    agent: flagsFrom('func NewAgentCommand('),
    manifests: readdirSync(join(checkout, 'manifests')),
    importsDropIns: read('pkg/agent/templates/templates.go').includes('"config-v3.toml.d"'),
  }
}

/** What muster lacks or has wrong for this k3s, a line each. */
export function flawsOf({ server, agent, manifests, importsDropIns }: K3sFacts): readonly string[] {
  const flags = [...new Set([...server, ...agent])].toSorted().flatMap((name) => {
    if (!isKnownFlag(name)) return `${name}: missing; ${agent.includes(name) ? 'shared' : 'of servers'}`
    if (isOwnedFlag(name) || isServerFlag(name) !== agent.includes(name)) return []
    return `${name}: is ${agent.includes(name) ? 'not ' : ''}of servers alone`
  })
  return [
    ...([server, agent, manifests].some(({ length }) => length === 0)
      ? ['its flags or manifests were not found']
      : []),
    ...flags,
    ...manifests.flatMap((name) =>
      generated.test(name) ? [] : `${name}: is taken for a manifest of the user`,
    ),
    ...(importsDropIns === false ? ["containerd does not import muster's settings"] : []),
  ]
}
