// Parts of the system start before the configuration is applied. These commands make them read its files.

function restart(service: string): readonly string[] {
  return ['systemctl', 'try-restart', '--no-block', `${service}.service`]
}

/** `networkctl reload` needs D-Bus, which does not run yet in the early part of a boot. */
const restartNetwork = restart('systemd-networkd')

const k3sServer = '/var/lib/rancher/k3s/server'

const reloadUnits: readonly string[] = ['systemctl', 'daemon-reload']

/**
 * Starts the mount and swap units that systemd has generated from /etc/fstab, and waits for them. It does not start
 * local-fs.target: one line that fails would stop the whole boot. Network file systems come with remote-fs.target.
 *
 * Of a path that persists, such as /var/lib/longhorn, systemd thinks that it is mounted already. The line is mounted over
 * it.
 */
const mountLocal = `names() { ls "/run/systemd/generator/$1" 2>/dev/null; }
begin() { limit=$1; shift; [ $# = 0 ] || timeout "$limit" /usr/bin/systemctl start "$@"; }
# Lines with nofail, whose disks may be absent: systemd goes on waiting for them, the boot does not.
begin 15 $(names local-fs.target.wants) || true
begin 90 $(names local-fs.target.requires) $(names swap.target.requires) || failed=1
persist=$(findmnt -no SOURCE /persist)
top() { findmnt -no SOURCE --mountpoint "$1" | tail -n 1; }
for path in $(findmnt --fstab -no TARGET -O no_netdev,nonoauto -t nonfs,nonfs4,nocifs); do
  bound=$(top "$path")
  case "$bound" in "$persist[$path]"|"$persist[/binds$path]") ;; *) continue ;; esac
  # With nofail, mount says nothing of a disk that is not there yet.
  for second in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
    mount "$path"
    [ "$(top "$path")" = "$bound" ] || continue 2
    sleep 1
  done
  echo "$path: the disk that /etc/fstab names for it is missing" >&2
  findmnt --fstab -no OPTIONS "$path" | grep -qw nofail || failed=1
done
[ -z "$failed" ]`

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
