import type { z } from 'zod'
import { anything, text } from './fields.ts'
import { growPartSchema, runCommandsSchema } from './system.ts'

// Keys of cloud-init, so that a file that was written for it can be used as it is.

const files = 'Create the file with `write_files`.'
const certificates =
  'Use `write_files` to put each certificate in `/usr/local/share/ca-certificates/NAME.crt`.'
const image = 'Build them into the image: `muster iso --base none --packages NAME`.'

/** Keys that muster ignores, and what to use instead; empty: no replacement is needed. */
export const idleKeys: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    `allow_public_ssh_keys ansible apk_repos apt apt_pipelining authkey_hash autoinstall byobu_by_default chef
    cloud_config_modules cloud_final_modules cloud_init_modules create_hostname_file datasource datasource_list
    device_aliases disable_ec2_metadata disable_root disable_root_opts drivers fan final_message groups growpart grub_dpkg
    grub-dpkg keyboard landscape launch-index locale_configfile lxd manage_etc_hosts manage_resolv_conf mcollective
    merge_how merge_type migrate mount_default_fields no_ssh_fingerprints output package_reboot_if_required package_update
    package_upgrade phone_home power_state prefer_fqdn_over_hostname preserve_hostname puppet random_seed reporting
    resize_rootfs rh_subscription rsyslog salt_minion snap spacewalk ssh ssh_deletekeys ssh_fp_console_blacklist
    ssh_genkeytypes ssh_key_console_blacklist ssh_keys ssh_publish_hostkeys ssh_quiet_keygen swap system_info
    ubuntu_advantage ubuntu_pro updates vendor_data version yum_repo_dir yum_repos zypper`
      .split(/\s+/)
      .map((key) => [key, '']),
  ),
  ca_certs: certificates,
  'ca-certs': certificates,
  disk_setup: 'Use `install.extra-partitions`.',
  fs_setup: 'Use `install.extra-partitions`.',
  mounts: 'Add the line to `/etc/fstab` with `write_files` and `append: true`.',
  network: 'Use `write_files` to put a systemd-networkd file in `/etc/systemd/network`.',
  ntp: 'Use `timesyncd` in a step of `stages.boot`.',
  packages: image,
  resolv_conf: 'Use `dns` in a step of `stages.boot`.',
  wireguard: files,
}

const idleSchema = anything('A cloud-init key that muster accepts but ignores.')

/** Schemas of the cloud-init keys that muster does not define itself. */
export const cloudInitKeys: Readonly<Record<string, z.ZodType>> = {
  ...Object.fromEntries(Object.keys(idleKeys).map((key) => [key, idleSchema])),
  growpart: growPartSchema,
  // These become other keys before the schema is applied (cloud-init.ts).
  bootcmd: runCommandsSchema.describe('Commands that run at boot, before everything else.'),
  chpasswd: anything('User passwords.'),
  fqdn: text('Fully qualified host name. Only the first label is used, and `hostname` takes precedence.'),
  password: text('Password for `user`, or for root.'),
  ssh_import_id: anything('GitHub accounts (`gh:NAME`) whose keys are added to `ssh_authorized_keys`.'),
  user: anything('A user with full sudo rights.'),
}
