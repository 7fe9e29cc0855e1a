/** Files through which the operating system informs the agent. */
export const machineMarks = {
  /** JSON: {mode, imageId, disk, partition}, written by the initrd. Only a muster machine has it. */
  boot: '/run/muster/boot.json',
  /** Exists in a live or recovery system, which runs no agent and no k3s. */
  live: '/run/muster/live',
  /** Exists if `muster-persistent` could not be mounted: this boot runs no k3s. Written by the initrd. */
  persistFailed: '/run/muster/persist-failed',
  /** Exists if the agent refuses to run with the image on trial, and says why. The health check then fails at once. */
  imageRefused: '/run/muster/image-refused',
  /** JSON: a `DataDiskState`. Exists if the configuration has data disks. */
  dataDisks: '/run/muster/data-disks.json',
  /** JSON: the `Hardware` that the rules in effect were matched with. */
  hardware: '/run/muster/hardware.json',
  /** JSON: the `LanSetting` that the agent has made in this boot, or null once it has taken that back. */
  lanAddress: '/run/muster/lan.json',
  /** Exists if this system runs in a container of `muster lab rehearse`. */
  rehearsal: '/run/muster/rehearsal',
  /** Public keys that may sign images, one file each. */
  imageKeys: '/usr/lib/muster/image-keys',
} as const

/** In the state directory: exists from a reset of the data until the agent has withdrawn its earlier goodbye. */
export const joinsAgainMark = 'joins-again'

/** In the state directory, `true` or `false`: whether this machine may bootstrap a cluster. It outlasts a factory reset. */
export const bootstrapMark = 'may-bootstrap.json'
