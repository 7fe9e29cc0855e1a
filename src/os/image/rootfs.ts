import { podsOrder } from '../../core/k3s/shutdown.ts'
import { embeddedTexts } from '../../system/embedded-text.ts'

// The units and settings of a muster machine are the files in src/os/rootfs. They are all below /usr/lib, so that a
// site's files in /etc take precedence. The units start in this order:
//
//   local-fs ─▶ early ─▶ muster (agent) ───────────────────────────▶ k3s
//                 │  └─▶ health (installed) ─▶ boot-complete
//                 ├─▶ install, announce (live)
//                 └─▶ console
//   network-online ─▶ network stage        timer ─▶ reconcile stage
//
// No unit that an operator needs waits for the agent: an agent without a token never reports READY.

/** A file that the image builder writes into the root. */
export interface ImageFile {
  /** Absolute, as on the machine. */
  readonly path: string
  readonly text: string
  /** Permission bits. */
  readonly mode: number
}

/** All units and settings of a muster machine, sorted by path. */
export function rootfsFiles(): readonly ImageFile[] {
  const texts = embeddedTexts(new URL('../rootfs', import.meta.url))
  const files = Object.entries(texts).map(([path, text]) => ({ path: `/${path}`, text }))
  // The agent writes the same drop-in on other distributions.
  const shared = { path: `/usr/lib/systemd/system/${podsOrder.path}`, text: podsOrder.text }
  // The mode follows from the content, so that the checkout's umask cannot change the image.
  return [...files, shared]
    .map((file) => ({ ...file, mode: file.text.startsWith('#!') ? 0o755 : 0o644 }))
    .toSorted((a, b) => (a.path < b.path ? -1 : 1))
}

/** Units that the image masks: they slow down the boot, or muster does their job. */
export const maskedUnits: readonly string[] = [
  // muster-console.service uses tty1. Logins are on tty2 and up, and on the serial console.
  'console-getty.service',
  'getty@tty1.service',
  // The entry is blessed by muster-health.service, which records it first.
  'systemd-bless-boot.service',
  'systemd-boot-check-no-failures.service',
  'systemd-boot-random-seed.service',
  'systemd-boot-update.service',
  'systemd-boot-system-token.service',
  // The agent runs keepalived itself, on servers that share an address.
  'keepalived.service',
  // The agent runs smartctl.
  'smartmontools.service',
  // The image has no profiles of its own; containerd loads those of pods.
  'apparmor.service',
  // The image is immutable: nothing of it is created, repaired or updated on the machine.
  'apt-daily.timer',
  'apt-daily-upgrade.timer',
  'dpkg-db-backup.timer',
  'man-db.timer',
  'e2scrub_all.timer',
  'e2scrub_reap.service',
  'xfs_scrub_all.timer',
  'ldconfig.service',
  'systemd-firstboot.service',
  'systemd-hwdb-update.service',
  'systemd-journal-catalog-update.service',
  'systemd-machine-id-commit.service',
  'systemd-repart.service',
  'systemd-sysusers.service',
  'systemd-update-done.service',
  // The initrd has mounted and checked everything.
  'systemd-fsck-root.service',
  'systemd-remount-fs.service',
  'systemd-quotacheck.service',
  'quotaon.service',
  // The whole root is in memory already.
  'tmp.mount',
  // The initrd is done with the TPM, and nothing relies on later measurements.
  'systemd-pcrmachine.service',
  'systemd-pcrphase.service',
  'systemd-pcrphase-sysinit.service',
  'systemd-tpm2-setup.service',
  'systemd-tpm2-setup-early.service',
  // Nothing needs these here.
  'dev-hugepages.mount',
  'proc-sys-fs-binfmt_misc.automount',
  'sys-fs-fuse-connections.mount',
  'sys-kernel-config.mount',
  'sys-kernel-debug.mount',
  'sys-kernel-tracing.mount',
  'modprobe@configfs.service',
  'modprobe@drm.service',
  'modprobe@efi_pstore.service',
  'modprobe@fuse.service',
  'rc-local.service',
  'systemd-ask-password-console.path',
  'systemd-ask-password-wall.path',
  'systemd-binfmt.service',
  'systemd-initctl.socket',
  'systemd-pstore.service',
  'systemd-rfkill.socket',
  'systemd-update-utmp.service',
  'systemd-update-utmp-runlevel.service',
]
