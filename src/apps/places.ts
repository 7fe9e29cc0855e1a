/** On an installed machine, `/var/lib/rancher` is on the large persistent partition. */
const directory = '/var/lib/rancher/muster/apps'

export const stickLabel = 'MUSTER-USB'

/** Where a node has what concerns applications. */
export const appPaths: Readonly<Record<'directory' | 'media' | 'stick' | 'memory', string>> = {
  directory,
  /** The installer's copy of what came with the install media. */
  media: `${directory}/media.pack`,
  stick: `/dev/disk/by-label/${stickLabel}`,
  /** In the state directory. Only a node that has heard of an application has it. */
  memory: 'apps.json',
}

/** Marks the Secrets in `kube-system` that hold the records of applications. */
export const recordLabel = 'muster/application'
