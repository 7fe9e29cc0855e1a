/** What a reset removes. */
export type ResetLevel =
  /** Nothing. The configuration is applied again, as at each boot. */
  | 'soft'
  /**
   * All data of k3s with its images and volumes, and the journal. The machine keeps its key and what
   * `install.bind_mounts` names. It joins its cluster again, even if it has left.
   */
  | 'data'
  /** Also key, bind mounts, votes, machine id and SSH keys: a new machine with the same configuration. */
  | 'factory'
  /** The installation itself. The install media then installs the machine again. */
  | 'reinstall'
  /** Every byte of the disk, for a machine that is given away. The initrd does it, before anything is mounted. */
  | 'erase'
