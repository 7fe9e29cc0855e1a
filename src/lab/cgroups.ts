import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusterError } from '../errors/index.ts'
import { run } from './run.ts'

// A kubelet puts its pods into control groups right below the root, as if it had the machine for itself. So each host
// gets groups that it takes for the root: one in the single tree of cgroup v2, or one in each tree of cgroup v1.
//
//   /sys/fs/cgroup                       with v1 /sys/fs/cgroup/memory/OWN GROUP, and so on
//   └── muster-tmp-muster-lab-0-default  the lab
//       └── h1                           what the host takes for the root
//           ├── init.scope               the first process of the host, where k3s looks for it
//           ├── muster                   whatever runs on the host, except for pods
//           └── kubepods                 made by the kubelet

const mountPoint = '/sys/fs/cgroup'

/** What the kubelet limits or measures. */
const limitsOfPods = ['cpu', 'cpuset', 'hugetlb', 'io', 'memory', 'pids']

/** The group of the commands that run on a host. */
const commandGroup = 'muster'

/** Whether this machine has the single tree of cgroup v2. */
export function hasOneTree(): boolean {
  return existsSync(join(mountPoint, 'cgroup.controllers'))
}

/** Creates the groups of a lab, one in each tree. Throws ERR_LAB_RIGHTS if the machine does not allow it. */
export function createLabGroups(labDirectory: string): readonly string[] {
  try {
    const parents = parentGroups()
    if (parents.length === 0) throw new Error(`there are none in ${mountPoint}`)
    const groups = parents.map((parent) => createGroup(parent, nameOf(labDirectory)))
    groups.forEach(delegateControllers)
    groups.forEach(weigh)
    return groups
  } catch (error) {
    const detail = `cannot create cgroups: ${(error as Error).message}`
    throw new MusterError('ERR_LAB_RIGHTS', { detail }, { cause: error })
  }
}

/**
 * By default, a busy machine gives a whole lab as much processor time as one other session, and Kubernetes loses its
 * leases. Without a group, each agent and each k3s is a session, so five hosts weigh ten times that.
 */
function weigh(group: string): void {
  const [file, standard] = hasOneTree() ? ['cpu.weight', 100] : ['cpu.shares', 1_024]
  if (existsSync(join(group, file))) writeFileSync(join(group, file), String(10 * standard))
}

/** Creates the groups of a host that is being switched on. */
export function createHostGroups(labGroups: readonly string[], host: string): readonly string[] {
  return labGroups.map((group) => createGroup(group, host))
}

/**
 * Moves everything that is in a host's groups into groups within, and lets the host limit those: with cgroup v2, a
 * group that has processes of its own cannot do that.
 */
export function settleFirstProcess(hostGroups: readonly string[]): void {
  for (const group of hostGroups) {
    const first = createGroup(group, 'init.scope')
    for (const pid of readFileSync(join(group, 'cgroup.procs'), 'utf8').split('\n').filter(Boolean))
      writeFileSync(join(first, 'cgroup.procs'), pid)
    createGroup(group, commandGroup)
    delegateControllers(group)
  }
}

/** Where the commands that run on a host belong. */
export function commandGroups(labGroups: readonly string[], host: string): readonly string[] {
  return labGroups.map((group) => join(group, host, commandGroup))
}

/** The same command, but it moves into these groups first. */
export function commandWithin(groups: readonly string[], command: readonly string[]): string[] {
  if (groups.length === 0) return [...command]
  const script = 'while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs" || exit; shift; done; shift; exec "$@"'
  return ['sh', '-c', script, 'sh', ...groups, '--', ...command]
}

/** With cgroup v1, a pod that a backup has frozen survives SIGKILL until it is thawed. */
export async function thawGroups(labDirectory: string, host = '*'): Promise<void> {
  const tree = join(mountPoint, 'freezer')
  if (!existsSync(tree)) return
  const files = ['-path', `*/${nameOf(labDirectory)}/${host}/*`, '-name', 'freezer.state']
  await run(['find', tree, ...files, '-exec', 'sh', '-c', 'echo THAWED | tee "$@"', 'sh', '{}', '+'])
}

/** Removes the groups of a lab, or only those of one host. Their processes must have been killed. */
export async function removeGroups(labDirectory: string, host?: string): Promise<void> {
  if (!existsSync(mountPoint)) return
  const path = `*/${nameOf(labDirectory)}${host === undefined ? '' : `/${host}`}`
  const found = ['(', '-path', path, '-o', '-path', `${path}/*`, ')']
  const command = ['find', mountPoint, '-depth', '-type', 'd', ...found, '-exec', 'rmdir', '{}', '+']
  const giveUpAt = performance.now() + 20_000
  // A process that was killed leaves its group a little later.
  for (;;) {
    const { code, stderr } = await run(command)
    if (code === 0) return
    if (performance.now() > giveUpAt) {
      throw new MusterError('ERR_LAB_COMMAND', { command: command.join(' '), detail: stderr.trim() })
    }
    await sleep(50)
  }
}

/** Name of a lab's group. It names the directory, so that it is found even if the state is gone. */
function nameOf(labDirectory: string): string {
  return `muster${labDirectory.replaceAll('/', '-')}`
}

/**
 * The groups in which labs are created. With cgroup v1 below the group of this process, like all that it starts. With
 * v2 that cannot be: a group that has processes cannot limit groups within. So there it is the root, as for containers.
 */
function parentGroups(): readonly string[] {
  if (hasOneTree()) {
    delegateControllers(mountPoint)
    return [mountPoint]
  }
  return readFileSync('/proc/self/cgroup', 'utf8')
    .trim()
    .split('\n')
    .flatMap((line) => {
      const [, purpose = '', path = ''] = /^\d+:(?:name=)?([^:]*):(.*)$/.exec(line) ?? []
      const tree = join(mountPoint, purpose)
      // Some programs leave empty directories beside the trees.
      if (purpose === '' || !existsSync(join(tree, 'cgroup.procs'))) return []
      const own = join(tree, path)
      // In a container, the path may be that of the machine outside.
      return [existsSync(own) ? own : tree]
    })
}

function createGroup(parent: string, name: string): string {
  const group = join(parent, name)
  mkdirSync(group, { recursive: true })
  // With cgroup v1, a group accepts no process before it has processors and memory of its own.
  for (const file of ['cpuset.cpus', 'cpuset.mems']) {
    const given = join(parent, file)
    if (!hasOneTree() && existsSync(given)) writeFileSync(join(group, file), readFileSync(given))
  }
  return group
}

/** Enables the controllers for a group's children. Only cgroup v2 needs this. */
function delegateControllers(group: string): void {
  if (!hasOneTree()) return
  const listed = (file: string): string[] => readFileSync(join(group, file), 'utf8').split(/\s+/)
  const passed = listed('cgroup.subtree_control')
  const missing = listed('cgroup.controllers').filter(
    (name) => limitsOfPods.includes(name) && !passed.includes(name),
  )
  if (missing.length > 0)
    writeFileSync(join(group, 'cgroup.subtree_control'), missing.map((name) => `+${name}`).join(' '))
}
