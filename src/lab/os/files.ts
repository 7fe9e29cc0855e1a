/** What a rehearsal keeps in the lab's directory. */
export const rehearsalFiles = {
  /** The install media, which stays attached to every host. */
  iso: 'muster.iso',
  /** The public key that has signed it. */
  imageKey: 'image-key.pem',
  /** Laid over the root of every image that a host boots. */
  layer: 'layer',
  /** The copy of the site folder. */
  folder: 'site',
} as const

/** Where a host mounts the parts of its next boot, in its own /run. power.sh has this path too. */
export const stage = '/run/muster-os'
