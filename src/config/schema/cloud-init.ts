import type { z } from 'zod'
import { anything, text } from './fields.ts'
import { growPartSchema, runCommandsSchema } from './system.ts'

// Keys of cloud-init, so that a file that was written for it can be used as it is.

const files = 'Write the file by `write_files`.'
const certificates = 'Write each certificate to `/usr/local/share/ca-certificates/NAME.crt` by `write_files`.'
const image = 'Put them into the image: `npm run image -- --packages NAME`.'

/** Keys that a machine of muster has no use for, and what to use instead; empty: nothing is missing. */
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
  mounts: 'Add the line to `/etc/fstab` by `write_files`, with `append: true`.',
  network: 'Write a file for networkd, below `/etc/systemd/network`, by `write_files`.',
  ntp: 'Use `timesyncd` in a step of `stages.boot`.',
  packages: image,
  resolv_conf: 'Use `dns` in a step of `stages.boot`.',
  wireguard: files,
}

const idleSchema = anything('A key of cloud-init. It has no effect.')

/** Schemas of the keys of cloud-init that are none of muster's own. */
export const cloudInitKeys: Readonly<Record<string, z.ZodType>> = {
  ...Object.fromEntries(Object.keys(idleKeys).map((key) => [key, idleSchema])),
  growpart: growPartSchema,
  // These become other keys before the schema is applied (cloud-init.ts).
  bootcmd: runCommandsSchema.describe('Commands that run at boot before everything else.'),
  chpasswd: anything('Passwords of users.'),
  fqdn: text('Host name with its domain. Only the name counts, and `hostname` comes first.'),
  password: text('Password of `user`, or of root.'),
  ssh_import_id: anything('Names at GitHub (`gh:NAME`), for `ssh_authorized_keys`.'),
  user: anything('A user who may do everything with sudo.'),
}
