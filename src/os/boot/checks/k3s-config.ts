import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { isK3sFile, isKnownFlag, meantFlag } from '../../../config/index.ts'
import { configPath } from '../../../core/k3s/files.ts'
import { errorIn, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'
import { isRecord, readYaml } from './yaml-file.ts'

// config.yaml and config.yaml.d of k3s. Keys that conflict with a role are reported by src/config/foreign-k3s.ts.

/** Keys of muster's own drop-in, and where a site sets them. */
const managedKeys: ReadonlyMap<string, string> = new Map([
  ...[
    'cluster-cidr',
    'service-cidr',
    'cluster-dns',
    'cluster-domain',
    'flannel-backend',
    'tls-san',
    'disable',
  ].map((key) => [key, `Use \`muster.k3s.${key.replace('-', '_')}\`.`] as const),
  ['etcd-arg', 'Use `muster.k3s.server_args`.'],
  ['node-name', 'Use `hostname`.'],
  ...['node-ip', 'flannel-iface', 'advertise-address'].map(
    (key) => [key, 'Remove the key: k3s runs on the overlay.'] as const,
  ),
])

/** The flags that the site's files give k3s, and what is wrong with those files. */
export function readK3sConfig(site: Site): {
  readonly flags: readonly WrittenFlag[]
  readonly faults: readonly RuleViolation[]
} {
  const flags: WrittenFlag[] = []
  const faults: RuleViolation[] = []
  for (const file of site.files.filter(({ path }) => isK3sFile(path))) {
    const { documents, faults: syntax } = readYaml(file, 'k3s would not start')
    faults.push(...syntax)
    const [first, second] = documents
    if (first === undefined) continue
    if (second !== undefined)
      faults.push(warningIn(file, second.lineOf(), 'k3s reads only the first YAML document'))
    if (!isRecord(first.value)) {
      faults.push(
        errorIn(
          file,
          first.lineOf(),
          'not a map of flags to values: k3s would not start',
          'Write `flag: value`, without dashes.',
        ),
      )
      continue
    }
    for (const [key, written] of Object.entries(first.value)) {
      const fault = keyFault(site, file, key, first.lineOf(key))
      if (fault !== undefined) faults.push(fault)
      for (const [index, value] of [written].flat().entries()) {
        const line = first.lineOf(key, index)
        if (isRecord(value))
          faults.push(
            errorIn(
              file,
              line,
              `\`${key}\` takes a string or a list of strings, not a map`,
              'Write list items as `- name=value`.',
            ),
          )
        else
          flags.push({
            path: [...file.key, 'content'],
            line,
            name: key.replace(/\+$/, ''),
            value: String(value ?? ''),
            role: 'both',
          })
      }
    }
  }
  return { flags, faults }
}

function keyFault({ config }: Site, file: SiteFile, key: string, line: number): RuleViolation | undefined {
  const name = key.replace(/\+$/, '')
  if (!isKnownFlag(name) && name.length > 1) {
    const meant = isKnownFlag(name.replace(/^-+/, '')) ? name.replace(/^-+/, '') : meantFlag(name)
    const message = `unknown k3s flag \`${name}\`: a server ignores an unknown flag, and a worker exits`
    return warningIn(file, line, message, meant === undefined ? undefined : `Did you mean \`${meant}\`?`)
  }
  if (name === 'data-dir')
    return warningIn(
      file,
      line,
      '`data-dir` is ignored: the data is in /var/lib/rancher/k3s',
      'To move it to another disk, mount that disk there with /etc/fstab.',
    )
  const { k3s } = config.spec
  const inSpec = Object.hasOwn(k3s.serverArgs, name) || Object.hasOwn(k3s.agentArgs, name)
  const isManaged = managedKeys.has(name) && (name !== 'disable' || k3s.disable.length > 0)
  if (!isManaged && !inSpec) return undefined
  const suggestion =
    managedKeys.get(name) ??
    `Set it in one place, or write \`${name}+\` in a file such as config.yaml.d/60-site.yaml.`
  // `config.yaml` sorts before its directory.
  if (file.path < configPath)
    return warningIn(
      file,
      line,
      `\`${name}\` is ignored wherever muster sets it too: ${configPath} is read later`,
      suggestion,
    )
  return isManaged && key === name
    ? warningIn(file, line, `\`${name}\` replaces the value that muster sets for the cluster`, suggestion)
    : undefined
}
