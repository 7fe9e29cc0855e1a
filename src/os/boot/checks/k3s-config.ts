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
    const [first] = documents
    if (first === undefined) continue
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
  const isManaged = managedKeys.has(key) && (key !== 'disable' || config.spec.k3s.disable.length > 0)
  // `config.yaml` sorts before its directory, and muster's own file wins over earlier ones.
  return isManaged && file.path >= configPath
    ? warningIn(
        file,
        line,
        `\`${key}\` replaces the value that muster sets for the cluster`,
        managedKeys.get(key),
      )
    : undefined
}
