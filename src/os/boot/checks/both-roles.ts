import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { k3sEnvironmentFiles, parseEnvironment } from '../../../config/index.ts'
import { warningIn } from './site.ts'
import type { Site } from './site.ts'

// The plan decides which nodes are servers. A setting that every node needs must be written for both roles.

type Role = 'server' | 'agent'

const roles = {
  server: { nodes: 'servers', other: 'agent', unit: 'k3s', args: 'server_args' },
  agent: { nodes: 'workers', other: 'server', unit: 'k3s-agent', args: 'agent_args' },
} as const

/** Flags without which a node of the other role could not pull images or resolve names. */
const nodeFlags: readonly string[] = [
  'private-registry',
  'resolv-conf',
  'pause-image',
  'disable-default-registry-endpoint',
]

const proxy = /\b(CONTAINERD_)?HTTPS?_PROXY\b/i

/** Warns of proxies and node settings that reach only servers, only workers, or neither. */
export function checkBothRoles(site: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  const proxies = { server: proxySettings(site, 'server'), agent: proxySettings(site, 'agent') }
  if (proxies.server.length + proxies.agent.length === 0)
    return [...shellProxies(site), ...oneRoleFlags(site, flags)]
  const oneRole = (['server', 'agent'] as const).flatMap((role) => {
    const { nodes, other } = roles[role]
    const [path] = proxies[role]
    if (path === undefined || proxies[other].length > 0 || site.config.roles.length < 2) return []
    const message = `only ${nodes} get this proxy; ${roles[other].nodes} would pull images without it`
    return [
      {
        path,
        message,
        suggestion: 'Set it in both `k3s.env` and `k3s-agent.env`.',
        severity: 'warning',
      } as const,
    ]
  })
  return [...oneRole, ...unitProxies(site), ...oneRoleFlags(site, flags)]
}

/** The keys that give a role a proxy. */
function proxySettings({ config, files, steps }: Site, role: Role): readonly (readonly string[])[] {
  const { unit } = roles[role]
  const own = role === 'server' ? config.k3s.serverEnvironment : config.k3s.agentEnvironment
  const isRead = (path = ''): boolean =>
    k3sEnvironmentFiles[role].includes(path) ||
    [`system/${unit}.service.d/`, 'system/service.d/', 'system.conf'].some((name) =>
      path.startsWith(`/etc/systemd/${name}`),
    )
  const inSteps = steps.some(
    (step) => isRead(step.environment_file) && proxy.test(Object.keys(step.environment ?? {}).join()),
  )
  return [
    ...(proxy.test(Object.keys(own).join()) ? [[unit, 'env']] : []),
    ...files
      .filter(({ path, text = '' }) => isRead(path) && proxy.test(text))
      .map(({ key }) => [...key, 'path']),
    ...(inSteps ? [['stages']] : []),
  ]
}

/** muster does not read systemd's settings, so it cannot extend their NO_PROXY. */
function unitProxies({ files }: Site): readonly RuleViolation[] {
  const message =
    "the cluster's networks are not added to NO_PROXY here, so traffic between nodes may go to this proxy"
  return files
    .filter(({ path }) => /^\/etc\/systemd\/(system\.conf|system\/(k3s(-agent)?\.)?service\.d\/)/.test(path))
    .flatMap((file) => {
      const at = (file.text ?? '').split('\n').findIndex((line) => /^[^#;]*\bHTTPS?_PROXY=/i.test(line))
      return at === -1
        ? []
        : [warningIn(file, at + 1, message, 'Set it in `k3s.env` and `k3s-agent.env` instead.')]
    })
}

function shellProxies({ files, steps }: Site): readonly RuleViolation[] {
  const message = 'only login sessions get this proxy, k3s does not'
  const suggestion = 'Set it in `k3s.env` and `k3s-agent.env` too.'
  const inSteps = steps.some(
    (step) => step.environment_file === undefined && proxy.test(Object.keys(step.environment ?? {}).join()),
  )
  if (inSteps)
    return [{ path: 'stages', message: `\`environment\`: ${message}`, suggestion, severity: 'warning' }]
  return files
    .filter(({ path }) => /^\/etc\/(environment$|profile\.d\/)/.test(path))
    .flatMap((file) => {
      const found = parseEnvironment(file.text ?? '').find(({ name }) => proxy.test(name))
      return found === undefined ? [] : [warningIn(file, found.line, message, suggestion)]
    })
}

function oneRoleFlags({ config }: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  if (config.roles.length < 2) return []
  return flags.flatMap(({ path, name, role }) => {
    if (
      role === 'both' ||
      !nodeFlags.includes(name) ||
      flags.some((each) => each.name === name && each.role !== role)
    )
      return []
    const other = roles[roles[role].other]
    const message = `only ${roles[role].nodes} get \`--${name}\`, but ${other.nodes} run pods too`
    return [
      { path, message, suggestion: `Add it to \`muster.k3s.${other.args}\`.`, severity: 'warning' } as const,
    ]
  })
}
