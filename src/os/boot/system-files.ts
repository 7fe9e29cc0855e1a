import { podsEndSeconds, podsOrder } from '../../core/k3s/shutdown.ts'
import { systemPaths } from '../model/layout.ts'
import { defaultNetwork, defaultNetworkName, leaveAloneName, leaveAloneNetwork } from './network-files.ts'

/** A file of the image that is not a unit. */
export interface SystemFile {
  readonly path: string
  readonly text: string
  /** A program. */
  readonly runs?: true
}

/**
 * Settings of systemd's parts and of the kernel in the image. All are below `/usr/lib`: a machine's own configuration
 * writes below `/etc`, and takes precedence.
 */
export const systemFiles: readonly SystemFile[] = [
  { path: `/usr/lib/systemd/network/${leaveAloneName}`, text: leaveAloneNetwork },
  { path: `/usr/lib/systemd/network/${defaultNetworkName}`, text: defaultNetwork },
  {
    path: '/usr/lib/systemd/system/systemd-networkd-wait-online.service.d/muster.conf',
    text: `# One link suffices with an address that leads further. Those that networkd leaves alone do not count. The agent does not
# wait for it; k3s does, for it looks for name servers once. A switch that looks for loops lets nothing through for the first 30 s.
[Service]
ExecStart=
# A machine without a network, or with link-local addresses alone, goes on when the time is over, and that is no failure.
ExecStart=-/lib/systemd/systemd-networkd-wait-online --any --operational-state=routable --timeout=90
`,
  },
  {
    path: `${systemPaths.earlyPrograms}/systemctl`,
    text: `#!/bin/sh
# Most of the system waits until the configuration is carried out: a command of it that waited for a unit would wait for ever.
exec /usr/bin/systemctl --no-block "$@"
`,
    runs: true,
  },
  {
    path: '/usr/lib/systemd/journald.conf.d/muster.conf',
    text: `# /var/log/journal is a directory of the disk on an installed machine, and is not there otherwise.
[Journal]
Storage=auto
SystemMaxUse=256M
SystemKeepFree=512M
SystemMaxFileSize=32M
RuntimeMaxUse=32M
ForwardToSyslog=no
`,
  },
  {
    path: '/usr/lib/tmpfiles.d/muster.conf',
    text: `# sshd notes each failed login there, and nothing would ever cut the file, which lies in memory.
# The first word about a path counts: this file comes before Debian's var.conf in the alphabet.
L+ /var/log/btmp - - - - /dev/null
`,
  },
  {
    // Replaces the file of Debian: a line in another file would be applied in addition.
    path: '/usr/lib/tmpfiles.d/tmp.conf',
    text: `# Debian empties /tmp at boot, possibly after the configuration has written to it. It starts empty anyway.
d /tmp 1777 root root -
`,
  },
  {
    // The kubelet may need more time, and writes 99-kubelet.conf.
    path: '/usr/lib/systemd/logind.conf.d/50-muster.conf',
    text: `# A machine of a cluster does not go to sleep: not by its lid, and not by a key.
[Login]
HandleLidSwitch=ignore
HandleSuspendKey=ignore
HandleHibernateKey=ignore
# A shutdown waits for the kubelet to end its pods, but not for longer.
InhibitDelayMaxSec=${podsEndSeconds}
`,
  },
  { path: `/usr/lib/systemd/system/${podsOrder.path}`, text: podsOrder.text },
  {
    path: '/usr/lib/systemd/system/var-log-journal.mount',
    text: `# The initrd makes this mount. It ends with the machine, for the journal is written to the last moment. Without this
# file, systemd would try to unmount it before, and report that it failed. A live system has no such mount.
[Unit]
Description=The journal on the disk
DefaultDependencies=no
ConditionPathIsMountPoint=/var/log/journal

[Mount]
What=${systemPaths.persistent}/var/log/journal
Where=/var/log/journal
Type=none
Options=bind
`,
  },
  {
    path: '/usr/lib/systemd/system.conf.d/muster.conf',
    text: `# A machine that hangs is restarted by its hardware, while it runs and while it goes down.
[Manager]
RuntimeWatchdogSec=3min
RebootWatchdogSec=3min
# A machine that is slow (emulated, or busy with others) is not made quicker by killing what it starts.
DefaultTimeoutStartSec=5min
DefaultTimeoutStopSec=45s
# The login on the serial line waits for its device, and systemd-udevd may need minutes to name it.
DefaultDeviceTimeoutSec=5min
`,
  },
  {
    path: '/usr/lib/sysctl.d/60-muster.conf',
    text: `# With protect-kernel-defaults, the kubelet exits unless the next three have these values.
kernel.panic = 10
kernel.panic_on_oops = 1
vm.overcommit_memory = 1
fs.inotify.max_user_instances = 8192
fs.inotify.max_user_watches = 524288
net.ipv4.ip_forward = 1
net.ipv6.conf.all.forwarding = 1
# Forwarding would switch router advertisements off.
net.ipv6.conf.all.accept_ra = 2
# What the overlay's UDP socket asks for: room for bursts while the agent is busy.
net.core.rmem_max = 4194304
net.core.wmem_max = 4194304
`,
  },
]
