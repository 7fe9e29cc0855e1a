import { systemDirectory } from './volumes.ts'

// The root of the muster OS is in memory. These patterns say where a pod may write all the same. They match a normalised
// path that ends with a slash, and mean the same to JavaScript and to Kubernetes.

function treesOf(paths: readonly string[]): readonly string[] {
  return paths.map((path) => `^${path.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')}/`)
}

/** For a pod. It mounts the system's directories, or those above them, to reach the system. @param mounts see `mountsIn` */
export function podPathPattern(mounts: readonly string[]): string {
  return [systemDirectory.source, '^/(var/(lib/)?)?$', ...treesOf(mounts)].join('|')
}

/** For a PersistentVolume, which is meant to persist even in /tmp. It may be a disk. */
export function volumePathPattern(mounts: readonly string[]): string {
  return ['^/dev/([^s]|s[^h])', ...treesOf(mounts)].join('|')
}

/** What follows the path in a refusal. */
export const inMemoryText: string =
  'is in memory on the muster OS, so what is written there would be lost at the next reboot. Use a local-path claim, or mount it read-only, or list its directory in site.yaml: under install.bind_mounts to keep it, or under install.ephemeral_mounts if it is scratch space'

/**
 * The topmost places where something other than the root is mounted (proc_pid_mountinfo(5)). Each is a disk, a share, or
 * memory that the owner has asked for.
 */
export function mountsIn(mountinfo: string): readonly string[] {
  const all = mountinfo.split('\n').map((line) => line.split(' '))
  const root = all.findLast((fields) => fields[4] === '/')?.[2]
  const points = all
    .filter(([, , device, , point]) => point !== undefined && point !== '/' && device !== root)
    .map((fields) =>
      fields[4]!.replaceAll(/\\([0-7]{3})/g, (_, code: string) =>
        String.fromCodePoint(Number.parseInt(code, 8)),
      ),
    )
    .filter((point) => !/^\/((proc|sys|dev|run)(\/|$)|tmp$)/.test(point))
  return topmost(points)
}

export function topmost(paths: readonly string[]): readonly string[] {
  const found: string[] = []
  for (const path of [...new Set(paths)].toSorted())
    if (!found.some((top) => path.startsWith(`${top}/`))) found.push(path)
  return found
}
