import { configSchema, declaredKeys } from '../../src/config/json-schema.ts'
import type { JsonSchema } from '../../src/config/json-schema.ts'
import { kairosKeys } from '../../src/config/kairos.ts'
import { readInstallOptions } from '../../src/os/install/install-options.ts'

const guide = `# Configuration

<!-- Generated from the schema in src/config by \`npm run docs\`. -->

muster reads cloud-config files: YAML, with or without \`#cloud-config\` on the first line. This is a minimal configuration,
identical on every machine:

\`\`\`yaml
#cloud-config
muster:
  token: muster2-…
  voucher: muster-voucher1-…
  bootstrap:
    expect: 5
\`\`\`

* **Multiple files** are merged in alphabetical order. Later files win, key by key.
  Lists are concatenated, as in Kairos (\`users\`, \`write_files\`, the steps of a stage, \`k3s.args\`, …), except that lists
  under \`muster:\` are replaced. \`muster config show --origin\` shows which file set each value.
* **Validation is strict.** Unknown keys, wrong types, conflicting tokens and overlapping networks are all reported in one
  run, with file, line, column and a suggested spelling. \`muster config validate\` checks files without applying them.
* **A key without a value** is ignored with a warning. It is an error where the default is dangerous: the Wi-Fi password,
  disks, encryption, access, file modes and the conditions of a step. Quote values that contain \`#\`, \`&\`, \`!\` or \`*\`.
* **Files are in UTF-8,** or in UTF-16 with a byte-order mark. In a file with another encoding, a character that
  cannot be read is a warning in a comment, and an error in a value. Windows line endings work, and so do tokens and keys that
  picked up quotes, line breaks or invisible characters in an email or a chat.
* **Exposed secrets cause warnings:** a token or password in a file that other users can read, password logins over SSH,
  keys and files fetched over plain HTTP, and an operator key, which should never be on a node.
* **No key is silently ignored.** A key that muster recognises but does not implement causes a warning.
* **Editors** can complete and validate files with the JSON Schema from \`muster config schema\`.
* **Hostnames** may contain \`{{ .MachineID }}\`, \`{{ .UUID }}\` or \`{{ trunc 4 .MachineID }}\`. \`.Random\` is stable across
  reboots.

## Bootstrap modes

If you tell muster how many machines to expect, no network failure can split them into two clusters:

| \`muster.bootstrap\` | bootstraps with | why it is safe |
|---|---|---|
| \`expect: 5\` | any five machines | there is no second group of five; if ten machines are visible, bootstrap is refused |
| \`expect: 5\`, \`tolerate: 1\` | any four of the five | five machines cannot form two groups of four. \`slack\` is the number of machines allowed beyond \`expect\`; the rule is 2 × (expect − tolerate) > expect + slack |
| \`voters: […]\` | a majority of the listed machines | any two majorities overlap |
| \`single: true\` | this machine | there is only one; same as \`expect: 1\` |
| \`auto: true\` | all discovered machines (at least three), after a quiet period | it is not guaranteed: groups that cannot reach each other for that long bootstrap separate clusters |

A machine bootstraps a cluster only if the files or the token set a mode, and the files have \`voucher\` or \`admission\`.
Otherwise it only joins. A file with Kairos' \`p2p.network_token\` means \`auto\` and \`open\`. The mode matters only until the
cluster is bootstrapped; any number of machines can join later.

## Keys under \`muster:\`

Durations are a whole number with a unit: \`500ms\`, \`3s\`, \`5m\`, \`1h\`.
`

const kairosGuide = `
## Kairos' keys

You can [convert](../guides/kairos.md) a Kairos configuration, or use it directly. \`muster config validate\` warns about keys that have no effect, and reports
keys that you must remove as errors. If a Kairos key and a muster key control the same setting, they must agree; otherwise
the error names both. As in Kairos, an empty string (\`role: ""\`) means unset, except where the default is dangerous.

There are three deliberate differences:

* \`p2p.auto.ha.master_nodes\` counts the servers *in addition to* the first, while \`muster.control_plane\` counts all of them.
* \`k3s.enable\`, \`k3s-agent.enable\`, \`kubevip.enabled\` and a file's \`name\` pass with a warning. Other misspellings are errors.
* By default, a cluster with three or more nodes has three servers. Kairos defaults to one.
* muster uses no public relays. Machines behind different NATs need [one reachable node or your own relay](../guides/networks.md).

If servers and workers use separate files, \`kubevip.eip\` and the flags under \`k3s:\` and \`k3s-agent:\` must be identical in
both, or the nodes will not bootstrap a cluster together. Put per-node labels and taints in a file that k3s reads when the
node joins: use \`write_files\` to add \`node-label+: [rack=a]\` or \`node-taint+: […]\` to
\`/etc/rancher/k3s/config.yaml.d/60-site.yaml\`. After the node has joined, use \`kubectl label node\`.

| key | effect in muster |
|---|---|
`

const machineGuide = `
## Machine keys

The keys for the machine itself (\`users\`, \`ssh_authorized_keys\`, \`ssh_pwauth\`, \`timezone\`, \`locale\`, \`write_files\`,
\`runcmd\`, \`stages\`, \`install\`, \`upgrade\`, \`reset\`, \`bundles\`, …) are validated just as strictly. A machine that runs a
muster image applies the first nine; [the reference for machines](machine.md) explains when and how, and covers the cloud-init keys.
\`muster config validate\` does a dry run for such a machine and reports the users, files and commands that it would skip.
The remaining keys are parsed but not implemented, and cause a warning; use \`muster upgrade\` and \`muster machine reset\` instead.
On any other OS, the agent ignores all of these keys and warns about them.

Unsupported \`install\` options (\`no-format\`, \`passive\`, …) are errors in
\`muster config validate\`, \`muster image build\`, \`muster image inject\` and the installer. This table lists the supported
ones; \`muster config schema\` prints the keys of the other blocks.

`

/** docs/reference/configuration.md, from the schema and the table of Kairos keys. */
export function configurationPage(): string {
  return [
    guide,
    ...tableOf(declaredKeys(configSchema().properties?.['muster'], 'muster')),
    kairosGuide + kairosKeys.map(({ key, becomes }) => `| \`${key}\` | ${cell(becomes)} |`).join('\n'),
    machineGuide + tableOf(installKeys()).join('\n'),
    '',
  ].join('\n')
}

type DeclaredKeys = ReturnType<typeof declaredKeys>

function tableOf(keys: DeclaredKeys): readonly string[] {
  return [
    '| key | type | default | description |',
    '|---|---|---|---|',
    ...keys.map(
      ({ key, schema }) =>
        `| \`${key}\` | ${typeOf(schema)} | ${defaultOf(schema)} | ${cell(schema.description ?? '')} |`,
    ),
  ]
}

/** Keys of `install:` that the installer supports, without maps that only contain other keys. */
function installKeys(): DeclaredKeys {
  return declaredKeys(configSchema().properties?.['install'], 'install').filter(({ key, schema }) => {
    if (schema.description === undefined) return false
    const [, ...path] = key.split('.')
    const block = path.reduceRight<unknown>((inner, name) => ({ [name]: inner }), sampleOf(schema))
    const { faults } = readInstallOptions(block as Readonly<Record<string, unknown>>)
    return !faults.some(({ message }) => message.startsWith('is not supported'))
  })
}

function sampleOf({ type }: JsonSchema): unknown {
  return { boolean: true, integer: 1, array: ['x'], object: { size: 1 } }[type ?? ''] ?? 'x'
}

function typeOf(schema: JsonSchema): string {
  if (schema.enum !== undefined) return schema.enum.map((word) => `\`${String(word)}\``).join(', ')
  switch (schema.type) {
    case 'array':
      return `list of ${schema.items === undefined ? 'values' : typeOf(schema.items)}`
    case 'integer':
      return schema.minimum === undefined || schema.maximum === undefined
        ? 'integer'
        : `${schema.minimum} to ${schema.maximum}`
    case 'boolean':
      return 'true or false'
    case 'object':
      return 'map'
    case undefined:
      return schema.anyOf === undefined ? 'any' : 'string'
    default:
      return 'string'
  }
}

function defaultOf(schema: JsonSchema): string {
  if (schema.default === undefined) return ''
  return `\`${typeof schema.default === 'string' ? schema.default : JSON.stringify(schema.default)}\``
}

function cell(text: string): string {
  return text.replaceAll('|', String.raw`\|`)
}
