import { persistentPaths, systemPaths } from './layout.ts'

// Which of the paths in `install.bind_mounts` and `install.ephemeral_mounts` a machine mounts.

/** One mount to make. */
export interface WantedMount {
  readonly kind: 'bind' | 'ephemeral'
  readonly path: string
}

/** A path that is not mounted, or need not be. */
export interface MountProblem {
  readonly key: 'bind_mounts' | 'ephemeral_mounts' | 'extra-dirs-rootfs'
  /** Its place in the list. */
  readonly index: number
  readonly path: string
  /** What follows the path in a sentence. */
  readonly message: string
  readonly severity: 'error' | 'warning'
}

export interface MountsPlan {
  readonly mounts: readonly WantedMount[]
  readonly problems: readonly MountProblem[]
}

/**
 * Nothing is mounted at, below or above these paths. Stale units would start programs that a new image no longer has.
 * The other paths belong to the kernel, to the image or to muster.
 */
const refused: readonly { readonly path: string; readonly reason: string }[] = [
  ...['/etc/systemd', '/usr/lib/systemd', '/lib/systemd', '/usr/local/lib/systemd'].map((path) => ({
    path,
    reason: 'units belong to the image: stale copies would survive an upgrade',
  })),
  ...['/run', '/proc', '/sys', '/dev'].map((path) => ({ path, reason: 'it belongs to the running system' })),
  ...[systemPaths.config, systemPaths.persistent, systemPaths.esp].map((path) => ({
    path,
    reason: 'it is a partition of the machine',
  })),
  {
    path: '/var/lib/muster',
    reason: 'it holds the identity and votes of the node, which have their own partition',
  },
  { path: '/etc/muster', reason: 'it is regenerated from the configuration at each boot' },
  { path: '/etc/rancher', reason: 'the agent rewrites it whenever k3s starts' },
  // A copy would hide what an upgrade brings.
  ...['/bin', '/sbin', '/lib', '/usr/bin', '/usr/sbin', '/usr/lib', '/usr/local/bin', '/usr/local/sbin'].map(
    (path) => ({ path, reason: 'it belongs to the image' }),
  ),
]

interface RequestedMount {
  readonly kind: WantedMount['kind']
  readonly key: MountProblem['key']
  readonly index: number
  readonly wanted: string
}

/** Decides which of the paths in `install:` are mounted, and says why others are not. */
export function planMounts(install: Readonly<Record<string, unknown>> | undefined): MountsPlan {
  const mounts: WantedMount[] = []
  const problems: MountProblem[] = []
  const requestedMounts = (kind: WantedMount['kind']): readonly RequestedMount[] => {
    const key = `${kind}_mounts` as const
    const list = install?.[key]
    return Array.isArray(list) ? list.map((path, index) => ({ kind, key, index, wanted: String(path) })) : []
  }
  for (const { kind, key, index, wanted } of [...requestedMounts('bind'), ...requestedMounts('ephemeral')]) {
    const path = wanted.replaceAll(/\/+/g, '/').replace(/(?<=.)\/$/, '')
    const refuse = (message: string, severity: MountProblem['severity'] = 'error'): void => {
      problems.push({ key, index, path: wanted, message, severity })
    }
    const refusal = mountRefusal(path)
    if (refusal !== undefined) refuse(refusal)
    else if (kind === 'bind' && persistentPaths.some((each) => isBelow(path, each)))
      refuse('is already persistent', 'warning')
    else if (mounts.some((each) => each.path === path && each.kind !== kind)) refuse('is in both lists')
    // Lists of several files are joined.
    else if (!mounts.some((each) => each.path === path)) mounts.push({ kind, path })
  }
  // A mount on a parent would hide one below it.
  return {
    mounts: mounts.toSorted((a, b) => a.path.length - b.path.length || (a.path < b.path ? -1 : 1)),
    problems,
  }
}

/** Why nothing may be mounted at a path; undefined if it may. */
export function mountRefusal(path: string): string | undefined {
  if (!isPlainPath(path)) return 'is not an absolute path below /'
  const against = refused.find((each) => isBelow(path, each.path) || isBelow(each.path, path))
  if (against !== undefined) return `cannot be mounted over: ${against.path}: ${against.reason}`
  const hidden = persistentPaths.find((each) => each !== path && isBelow(each, path))
  return (
    hidden &&
    `cannot be mounted over: it would hide ${hidden}, which is already persistent. List the other directories individually`
  )
}

/** Whether a path is this directory, or below it. */
export function isBelow(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`)
}

/** Whether a path is absolute, below `/`, and without `.` and `..`. */
export function isPlainPath(path: string): boolean {
  return /^\/[^\0\n]+$/.test(path) && !path.split('/').some((part) => part === '..' || part === '.')
}
