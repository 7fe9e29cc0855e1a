import { z } from 'zod'
import { cloudInitKeys } from './cloud-init.ts'
import { anything, flag, pattern, text, texts, type Variables, variables } from './fields.ts'
import { bundlesSchema, installSchema, resetSchema, upgradeSchema } from './install.ts'
import type { InstallBlock } from './install.ts'
import { machinesSchema } from './machines.ts'
import { musterSchema } from './muster.ts'
import type { MusterBlock } from './muster.ts'
import { k0sSchema, kairosK3sSchema, kubeVipSchema, p2pSchema } from './p2p.ts'
import type { KairosK3sBlock, KubeVipBlock, P2pBlock } from './p2p.ts'
import { stagesSchema } from './stages.ts'
import type { StageStep } from './stages.ts'
import { runCommandsSchema, usersSchema, writeFilesSchema } from './system.ts'
import type { User, WriteFile } from './system.ts'
import { type WifiBlock, wifiSchema } from './wifi.ts'

/** A whole configuration as its files state it. */
export interface RootBlock {
  muster?: MusterBlock | undefined
  p2p?: P2pBlock | undefined
  k3s?: KairosK3sBlock | undefined
  'k3s-agent'?: KairosK3sBlock | undefined
  k0s?: { enabled?: boolean | undefined } | undefined
  'k0s-worker'?: { enabled?: boolean | undefined } | undefined
  kubevip?: KubeVipBlock | undefined
  hostname?: string | undefined
  labels?: Variables | undefined
  location?: string | undefined
  users?: User[] | undefined
  ssh_authorized_keys?: string[] | undefined
  ssh_pwauth?: boolean | undefined
  timezone?: string | undefined
  locale?: string | undefined
  wifi?: WifiBlock | undefined
  write_files?: WriteFile[] | undefined
  runcmd?: (string | string[])[] | undefined
  stages?: Record<string, StageStep[] | undefined> | undefined
  install?: InstallBlock | undefined
  upgrade?: InstallBlock | undefined
  reset?: InstallBlock | undefined
  bundles?: unknown
  config_url?: string | undefined
}

const root = z
  .strictObject({
    ...cloudInitKeys,
    muster: musterSchema,
    p2p: p2pSchema,
    k3s: kairosK3sSchema('servers'),
    'k3s-agent': kairosK3sSchema('workers'),
    k0s: k0sSchema,
    'k0s-worker': k0sSchema,
    kubevip: kubeVipSchema,
    name: text('Name of this configuration.'),
    hostname: text(
      'Host name. `{{ trunc 4 .MachineID }}` expands to the first four characters of the machine id.',
    ),
    labels: variables('Labels of the Kubernetes Node. muster adds, changes and removes them at any time.'),
    location: text(
      'Where a person finds the machine. Alerts and `muster why` repeat it.',
      'under the counter',
    ),
    machines: machinesSchema,
    users: usersSchema,
    ssh_authorized_keys: texts('SSH public keys for all `users`, or for root if no users are defined.'),
    ssh_pwauth: flag(
      "Whether SSH accepts passwords. With `false`, SSH requires a key, and passwords still work on the console. Default: the image's setting.",
    ),
    timezone: pattern(
      /^[A-Za-z][\w+-]*(\/[\w+-]+)*$/,
      'a time zone such as `Europe/Berlin`',
      'Time zone of the machine.',
    ),
    locale: pattern(
      /^[A-Za-z][\w.@-]*$/,
      'a locale such as `de_DE.UTF-8`',
      'System locale. The image must include it.',
    ),
    wifi: wifiSchema,
    write_files: writeFilesSchema,
    runcmd: runCommandsSchema,
    stages: stagesSchema,
    install: installSchema,
    upgrade: upgradeSchema,
    reset: resetSchema,
    config_url: text('URL to fetch additional configuration from.'),
    bundles: bundlesSchema,
    fail_on_bundles_errors: flag('Stop if a bundle fails.'),
    cosign: flag('Verify images.'),
    'cosign-key': text('Key used to verify images.'),
    verify: flag('Verify images.'),
    arch: text('Architecture of images.'),
    'squash-no-compression': flag('Build images without compression.'),
    'eject-cd': flag('Eject the install media after installing.'),
    'cloud-init-paths': texts('Additional configuration directories.'),
    'bind-pcrs': anything('TPM PCRs that disk encryption is bound to.'),
    'bind-public-pcrs': anything('TPM PCRs that disk encryption is bound to.'),
    kcrypt: anything('Disk encryption.'),
    logs: anything('Contents of a log bundle.'),
    strict: flag('Stop at the first error of a stage.'),
    debug: flag('Enable debug logging.'),
  })
  .describe('Cloud-config of a machine that runs muster.')

/** Schema of a whole configuration. */
export const rootSchema: z.ZodType<RootBlock> = root

/** The keys at the top of a configuration. */
export const rootKeys: readonly string[] = Object.keys(root.shape)
