import { embeddedText } from '../../system/embedded-text.ts'

// Parts of the system start before the configuration is applied. These commands make them read its files.

function restart(service: string): readonly string[] {
  return ['systemctl', 'try-restart', '--no-block', `${service}.service`]
}

/** `networkctl reload` needs D-Bus, which does not run yet in the early part of a boot. */
const restartNetwork = restart('systemd-networkd')

const k3sServer = '/var/lib/rancher/k3s/server'

const reloadUnits: readonly string[] = ['systemctl', 'daemon-reload']

const mountLocal = embeddedText(new URL('mount-local.sh', import.meta.url))

/** Commands that follow when files have changed, because their readers have already read the old ones. */
export const followUps: readonly { readonly below: string; readonly argv: readonly string[] }[] = [
  { below: '/etc/systemd/system/', argv: reloadUnits },
  { below: '/etc/systemd/system.conf', argv: reloadUnits },
  { below: '/etc/fstab', argv: reloadUnits },
  { below: '/etc/fstab', argv: ['/bin/sh', '-c', mountLocal] },
  { below: '/etc/fstab', argv: ['systemctl', 'start', '--no-block', 'remote-fs.target'] },
  // Manifests may contain secrets. k3s creates this directory for root only, but leaves an existing one as it is.
  { below: `${k3sServer}/`, argv: ['chmod', '0700', k3sServer] },
  { below: '/etc/modules-load.d/', argv: ['/lib/systemd/systemd-modules-load'] },
  { below: '/etc/sysctl.', argv: ['/lib/systemd/systemd-sysctl'] },
  {
    below: '/etc/systemd/resolved.conf',
    argv: restart('systemd-resolved'),
  },
  { below: '/etc/systemd/network/', argv: restartNetwork },
  { below: '/run/systemd/network/', argv: restartNetwork },
  // networkd requests its address with the host name.
  { below: '/etc/hostname', argv: restartNetwork },
  { below: '/etc/systemd/networkd.conf', argv: restartNetwork },
  { below: '/etc/systemd/timesyncd.conf', argv: restart('systemd-timesyncd') },
  { below: '/etc/systemd/journald.conf', argv: restart('systemd-journald') },
  { below: '/etc/systemd/logind.conf', argv: restart('systemd-logind') },
  { below: '/etc/tmpfiles.d/', argv: ['systemd-tmpfiles', '--create'] },
  { below: '/usr/local/share/ca-certificates/', argv: ['update-ca-certificates'] },
  { below: '/etc/udev/rules.d/', argv: ['udevadm', 'control', '--reload'] },
  // Not for network cards: a rule could rename one that networkd has already configured.
  { below: '/etc/udev/rules.d/', argv: ['udevadm', 'trigger', '--action=add', '--subsystem-nomatch=net'] },
]
