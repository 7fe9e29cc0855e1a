import { z } from 'zod'
import { anything, oneOf, text, texts, variables } from './fields.ts'
import type { Variables } from './fields.ts'
import { fileEncodings, userFields } from './system.ts'
import type { FileEncoding, User, WriteFile } from './system.ts'

/** A file as a step of a stage writes it. */
export interface StepFile extends Omit<WriteFile, 'encoding' | 'append' | 'defer'> {
  encoding?: FileEncoding | '' | undefined
}

/** A file that a step fetches. */
export interface StepDownload extends Omit<StepFile, 'content' | 'encoding'> {
  url: string
  timeout?: number | undefined
}

/** A line of passwd, group, shadow or gshadow, as YAML in a text. */
export interface StepEntity {
  path?: string | undefined
  entity: string
}

/** What a step does to units. */
export interface StepUnits {
  enable?: string[] | undefined
  disable?: string[] | undefined
  start?: string[] | undefined
  mask?: string[] | undefined
  overrides?: { service: string; content: string; name?: string | undefined }[] | undefined
}

/** One step of a stage, as Kairos writes it. */
export interface StageStep {
  name?: string | undefined
  if?: string | undefined
  only_os?: string | undefined
  only_os_version?: string | undefined
  only_arch?: string | undefined
  only_service_manager?: string | undefined
  if_files?: Partial<Record<'any' | 'all' | 'none', string[] | undefined>> | undefined
  node?: string | undefined
  after?: (string | { name?: string | undefined })[] | undefined
  commands?: string[] | undefined
  files?: StepFile[] | undefined
  downloads?: StepDownload[] | undefined
  directories?: Omit<StepFile, 'content' | 'encoding'>[] | undefined
  users?: Record<string, Omit<User, 'name'> | undefined> | undefined
  authorized_keys?: Record<string, string[]> | undefined
  ensure_entities?: StepEntity[] | undefined
  delete_entities?: StepEntity[] | undefined
  hostname?: string | undefined
  dns?:
    | {
        path?: string | undefined
        nameservers?: string[] | undefined
        search?: string[] | undefined
        options?: string[] | undefined
      }
    | undefined
  sysctl?: Variables | undefined
  modules?: string[] | undefined
  systemctl?: StepUnits | undefined
  environment?: Variables | undefined
  environment_file?: string | undefined
  timesyncd?: Variables | undefined
  systemd_firstboot?: Variables | undefined
  layout?: unknown
  git?: unknown
  unpack_images?: unknown
  packages?: unknown
  package_pins?: unknown
  datasource?: unknown
}

const required = (description: string): z.ZodString => z.string().min(1).describe(description)
const textOrNumber = z.union([z.string(), z.number()], { error: 'expected a string or a number' }).optional()
const place = {
  path: required('Path.'),
  permissions: textOrNumber.describe('File mode, such as `0644`.'),
  owner: textOrNumber.describe("Owner's user id."),
  group: textOrNumber.describe('Group id.'),
  owner_string: text('Owner and group, by name.'),
  ownerstring: text('Alias of `owner_string`, as Kairos spells it.'),
}
const entities = z
  .array(
    z.strictObject({
      path: text('File to change. Default: the standard file for this kind of entity.'),
      entity: required('One entry, as YAML.'),
    }),
  )
  .optional()
  .describe('Entries of passwd, group and shadow.')

const step: z.ZodType<StageStep> = z.strictObject({
  name: text('Name of the step.'),
  if: text('Shell condition that must succeed for the step to run.'),
  only_os: text('Pattern for the operating system.'),
  only_os_version: text('Pattern for the operating system version.'),
  only_arch: text('Pattern for the architecture.'),
  only_service_manager: text('systemd or openrc.'),
  if_files: z
    .strictObject({
      any: texts('At least one of these files exists.'),
      all: texts('All of these files exist.'),
      none: texts('None of these files exists.'),
    })
    .optional()
    .describe('Conditions on files.'),
  node: text('Run the step only on machines whose host name or machine id matches this pattern.'),
  after: z
    .array(z.union([z.string(), z.strictObject({ name: text('Name.') })]))
    .optional()
    .describe('Names of steps that must run first.'),
  commands: texts('Shell commands.'),
  files: z
    .array(
      z.strictObject({
        ...place,
        content: z.string().optional().describe('Content.'),
        encoding: oneOf([...fileEncodings, ''], 'Encoding of `content`.'),
      }),
    )
    .optional()
    .describe('Files to write.'),
  downloads: z
    .array(
      z.strictObject({
        ...place,
        url: required('URL.'),
        timeout: z.number().min(0).optional().describe('Timeout in seconds.'),
      }),
    )
    .optional()
    .describe('Files to download.'),
  directories: z.array(z.strictObject(place)).optional().describe('Directories to create.'),
  users: z.record(z.string(), userWithoutName().optional()).optional().describe('Users by name.'),
  authorized_keys: z.record(z.string(), z.array(z.string())).optional().describe('Public keys by user.'),
  ensure_entities: entities,
  delete_entities: entities,
  hostname: text('Host name; may be a template.'),
  dns: z
    .strictObject({
      path: text('File to write. Default: /etc/resolv.conf.'),
      nameservers: texts('Name server addresses.'),
      search: texts('Search domains.'),
      options: texts('Resolver options.'),
    })
    .optional()
    .describe('DNS settings.'),
  sysctl: variables('Kernel parameters.'),
  modules: texts('Kernel modules to load.'),
  systemctl: z
    .strictObject({
      enable: texts('Units to enable.'),
      disable: texts('Units to disable.'),
      start: texts('Units to start.'),
      mask: texts('Units to mask.'),
      overrides: z
        .array(
          z.strictObject({
            service: required('Unit.'),
            content: required('Content of the drop-in.'),
            name: text('Name of the drop-in.'),
          }),
        )
        .optional()
        .describe('Drop-in files for units.'),
    })
    .optional()
    .describe('systemd units.'),
  environment: variables('Environment variables.'),
  environment_file: text('File that the variables are written to.'),
  timesyncd: variables('Settings for systemd-timesyncd.'),
  systemd_firstboot: variables('Settings for systemd-firstboot.'),
  layout: anything('Partitions.'),
  git: anything('A git repository to clone.'),
  unpack_images: anything('Container images to unpack.'),
  packages: anything('Packages.'),
  package_pins: anything('Package versions.'),
  datasource: anything('Where user-data comes from.'),
})

/** Kairos names the user by the key; a `name` inside is allowed and means the same. */
function userWithoutName(): z.ZodType<Omit<User, 'name'>> {
  return z.strictObject({ ...userFields, name: text('Login name.') })
}

/** `stages:`: name of a stage to its steps. */
export const stagesSchema: z.ZodType<Record<string, StageStep[] | undefined> | undefined> = z
  .record(z.string(), z.array(step).optional())
  .optional()
  .describe('Steps to run in each boot stage.')

/** Keys of a step that a machine with muster's image ignores, and why. */
export const unsupportedStepKeys: Readonly<Record<string, string>> = {
  layout: 'the disk is only partitioned at install time',
  git: 'the image does not include git; put the files in the configuration or in the image',
  unpack_images: 'put container images in the OS image or in /var/lib/rancher/k3s/agent/images',
  packages: 'the image is immutable; add packages when you build it',
  package_pins: 'the image is immutable; choose package versions when you build it',
  datasource: 'the configuration sources are fixed (see docs/reference/machine.md)',
  systemd_firstboot: 'there is no first boot, because /etc is recreated at every boot',
}

/** Runs once in each boot, when k3s is ready on the node. */
export const k3sReadyStage = 'provider-kairos.bootstrap.after.k3s-ready'

/** Names of stages; each also with `.before` and `.after`. */
export const stageNames: readonly string[] = [
  'rootfs',
  'initramfs',
  'boot',
  'fs',
  'network',
  'reconcile',
  ...['install', 'upgrade', 'reset'].flatMap((verb) => [
    `before-${verb}`,
    `after-${verb}`,
    `after-${verb}-chroot`,
    `kairos-uki-${verb}.pre`,
    `kairos-uki-${verb}`,
    `kairos-${verb}.pre`,
    `kairos-${verb}`,
  ]),
  'kairos-agent.bootstrap',
  k3sReadyStage,
  ...['master', 'master/ha', 'master/clusterinit', 'worker'].flatMap((role) => [
    `provider-kairos.bootstrap.before.${role}`,
    `provider-kairos.bootstrap.after.${role}`,
  ]),
]

/** Stages that run automatically: those of a boot, in order, and those of an install. */
export const runStages: readonly string[] = [
  'initramfs',
  'fs',
  'boot',
  'after-reset',
  'network',
  k3sReadyStage,
  'reconcile',
  'before-install',
  'after-install',
]
