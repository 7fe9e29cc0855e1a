const descriptions: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EROFS: 'the filesystem is mounted read-only',
  ENOTDIR: 'it is not a directory',
  EEXIST: 'it is not a directory',
  EISDIR: 'a file was expected where a directory is',
  EIO: 'the disk reports a read or write error',
  ENOENT: 'it does not exist',
  EMFILE: 'too many files are open',
  ENFILE: 'too many files are open',
}

/** Explains why a system call failed. */
export function describeErrno(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? String(error.code) : ''
  const known = descriptions[code]
  return known === undefined ? String(error instanceof Error ? error.message : error) : `${known} (${code})`
}
