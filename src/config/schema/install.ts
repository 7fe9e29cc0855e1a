import { z } from 'zod'
import { dataDisksSchema, diskSelectorSchema } from './disks.ts'
import { anything, flag, oneOf, pattern, text, texts, variables, whole } from './fields.ts'
import { registryAuthSchema } from './registry-auth.ts'

/** Kairos' block `install:`. It is checked here and applied by the installer. */
export type InstallBlock = Record<string, unknown>

const size = (description: string): z.ZodType<number | undefined> => whole(0, 2 ** 30, description)

const partition = z
  .strictObject({
    size: size('Size in MiB.'),
    fs: text('File system.'),
    flags: texts('Flags.'),
    label: text('Label.'),
    name: text('Name.'),
    image: text('Image.'),
  })
  .optional()

const image = z
  .strictObject({
    size: size('Size in MiB.'),
    source: text('Image source: `dir:…`, `file:…` or `oci:…`.'),
    uri: text('Alias of `source`.'),
    fs: text('File system.'),
    label: text('Label.'),
    'grub-entry-name': text('Name in the boot menu.'),
  })
  .optional()

const bundles = z
  .array(
    z.strictObject({
      targets: texts('What to install.'),
      repository: text('Repository to install from.'),
      rootfs_path: text('Where to install it.'),
      db_path: text('Path of the package database.'),
      local_file: flag('Whether the target is a local file.'),
    }),
  )
  .optional()
  .describe('Kairos bundles. Ignored: `muster init --from` turns known ones into applications.')

/** Schema of Kairos' `bundles:`. */
export const bundlesSchema: z.ZodType = bundles

/** Schema of Kairos' `install:`. */
export const installSchema: z.ZodType<InstallBlock | undefined> = z
  .strictObject({
    auto: flag('Install automatically at boot.'),
    device: pattern(
      /^(auto|\/.+)$/,
      '`auto` or a path such as `/dev/disk/by-id/…`; `install.disk` selects one by its properties',
      'Disk to install to: `auto` (the default), a device, or a path under /dev/disk/by-*.',
    ),
    disk: diskSelectorSchema
      .optional()
      .describe(
        'Selects the system disk by its properties, instead of `device`. Exactly one disk must match.',
      ),
    data_disks: dataDisksSchema,
    reboot: flag('Reboot after installing.', true),
    poweroff: flag('Power off after installing.'),
    source: text(
      'Image to install: `dir:…`, `file:…` or `oci:…`, which a name such as `registry.example.com/os:1` may omit. Default: the image on the install media.',
    ),
    firmware: text('Only `efi` is supported.'),
    'part-table': text('Only `gpt` is supported.'),
    partitions: z
      .strictObject({
        oem: partition,
        recovery: partition,
        state: partition,
        persistent: partition,
        efi: partition,
        bios: partition,
      })
      .optional()
      .describe(
        'Partition sizes, under their Kairos names: `state` is each of the two image slots, and `oem` is `muster-config`. Default: chosen to fit the disk.',
      ),
    'extra-partitions': anything(
      'Additional partitions: a list of `name`, `size` in MiB, `fs` (`ext4`, `ext3`, `ext2`, `vfat` or `none`) and `label`. If `fs` is omitted, a partition with a label gets ext2, as on Kairos, and one without is left unformatted. On an encrypted machine, each needs `encrypted: false`.',
    ),
    'no-format': flag('Keep the existing partitions.'),
    force: flag('Replace an existing installation. Same as `reinstall: wipe`.'),
    encrypt: oneOf(
      ['none', 'tpm'],
      '`tpm` encrypts the configuration, the identity and the data, and seals their key to the TPM. It needs a signed image, Secure Boot and a TPM 2.0.',
      'none',
    ),
    encrypted_partitions: texts('With `COS_PERSISTENT` or `COS_OEM`, the same as `encrypt: tpm`.'),
    skip_copy_kcrypt_plugin: flag('Skip the encryption plugin.'),
    grub_options: variables(
      '`muster iso` builds `extra_cmdline` and `extra_active_cmdline` into the image as kernel arguments. Other options are ignored.',
    ),
    'grub-entry-name': text('Ignored: muster does not use GRUB.'),
    bundles,
    env: texts('Lines for /etc/environment.'),
    bind_mounts: texts('Paths that persist across reboots.'),
    ephemeral_mounts: texts('Paths that are reset at every boot.'),
    system: image,
    passive: image,
    'recovery-system': image,
    'extra-dirs-rootfs': texts('Mount points to create at every boot. Their contents do not persist.'),
    'allow-insecure-registries': flag(
      'Let the installer use a registry with plain HTTP or an untrusted certificate. The image must still be signed.',
    ),
    'registry-auth': registryAuthSchema
      .optional()
      .describe('Login for the registry of `source`. Pods do not get it.'),
    wipe: oneOf(
      ['none', 'foreign'],
      'Which disks may be overwritten. `foreign` allows disks that hold data of another system.',
      'none',
    ),
    reinstall: oneOf(
      ['never', 'wipe'],
      'What to do if muster is already installed: `never` boots the existing installation; `wipe` replaces it, once per combination of image and configuration on the install media.',
      'never',
    ),
    nousers: flag('Install even if no user is defined.'),
    ssh_hardening: flag('Use stricter SSH server settings.'),
    image: text('Older name of `source`.'),
  })
  .optional()
  .describe('Install settings.')

/** Schema of Kairos' `upgrade:`. */
export const upgradeSchema: z.ZodType<InstallBlock | undefined> = z
  .strictObject({
    reboot: flag('Reboot after upgrading.'),
    poweroff: flag('Power off after upgrading.'),
    'allow-insecure-registries': flag(
      'Let an installed machine use a registry with plain HTTP or an untrusted certificate. The image must still be signed.',
    ),
    'registry-auth': registryAuthSchema
      .optional()
      .describe(
        'Login for the registry from which an installed machine pulls a new image. Pods do not get it.',
      ),
    recovery: flag('Upgrade the recovery system.'),
    system: image,
    'recovery-system': image,
    'grub-entry-name': text('Name in the boot menu.'),
    'extra-dirs-rootfs': texts('Directories to create.'),
  })
  .optional()
  .describe(
    'Kairos upgrade settings. Ignored except for `allow-insecure-registries` and `registry-auth`: use `muster upgrade`.',
  )

/** Schema of Kairos' `reset:`. */
export const resetSchema: z.ZodType<InstallBlock | undefined> = z
  .strictObject({
    reboot: flag('Reboot after the reset.'),
    poweroff: flag('Power off after the reset.'),
    system: image,
    'reset-persistent': flag('Wipe the persistent partition.'),
    'reset-oem': flag('Wipe the OEM partition.'),
    'grub-entry-name': text('Name in the boot menu.'),
    'extra-dirs-rootfs': texts('Directories to create.'),
  })
  .optional()
  .describe('Kairos reset settings. Ignored: use `muster machine reset`.')
