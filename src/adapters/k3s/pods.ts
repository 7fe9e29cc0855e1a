import type { Dirent } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { signal } from '../../system/processes.ts'

/** Groups in which the kubelet keeps the pods, one for each of its two drivers. */
const podGroups = ['kubepods.slice', 'kubepods']

/** Where the groups are: one tree, or with cgroup v1 one for each purpose. Each of these two holds every process. */
const trees = ['', 'systemd', 'pids']

/** The group has gone meanwhile, or the agent may not write there because its own unit is from an older version. */
const harmless = new Set(['ENOENT', 'ENOTDIR', 'ENODEV', 'EROFS'])

/** How often a group is searched if its processes are killed one by one: some start others before that. */
const roundsMax = 10
const roundMs = 50

/**
 * Kills every container, and whatever stopped units left behind. systemd stops only k3s itself, so that pods survive a
 * restart of k3s. If k3s is not coming back, nothing would manage them.
 */
export async function endPods(root: string, units: readonly string[]): Promise<void> {
  for (const group of groupsOf(root, units)) await endGroup(group)
}

/** Whether any process of these units, or of any container, is alive. */
export async function isAnythingLeft(root: string, units: readonly string[]): Promise<boolean> {
  const processes = await Promise.all(groupsOf(root, units).map(processesBelow))
  return processes.flat().length > 0
}

function groupsOf(root: string, units: readonly string[]): readonly string[] {
  const groups = [...units.map((unit) => `system.slice/${unit}.service`), ...podGroups]
  return trees.flatMap((tree) =>
    groups.map((group) => join(root === '' ? '/' : root, 'sys/fs/cgroup', tree, group)),
  )
}

async function endGroup(group: string): Promise<void> {
  try {
    await writeFile(join(group, 'cgroup.kill'), '1', { flag: 'r+' })
  } catch (error) {
    const code = codeOf(error)
    if (!harmless.has(code)) throw error
    // Kernels before 5.14 have no such file, nor has cgroup v1.
    if (code === 'ENOENT') await endEach(group)
  }
}

async function endEach(group: string): Promise<void> {
  for (let round = 0; round < roundsMax; round++) {
    const alive = (await processesBelow(group)).filter((pid) => signal(pid, 'SIGKILL'))
    if (alive.length === 0) return
    await delay(roundMs)
  }
}

/** The processes of a group and of all groups in it. */
async function processesBelow(group: string): Promise<readonly number[]> {
  const entries: readonly Dirent[] = await readdir(group, { withFileTypes: true }).catch(noneIfGone)
  const listed = entries.some(({ name }) => name === 'cgroup.procs')
    ? await readFile(join(group, 'cgroup.procs'), 'utf8').catch(() => '')
    : ''
  // 0 stands for a process outside our own namespace. To kill 0 would end ourselves.
  const pids = listed.split('\n').flatMap((line) => (Number(line) > 1 ? Number(line) : []))
  const below = entries.filter((entry) => entry.isDirectory())
  return [...pids, ...(await Promise.all(below.map(({ name }) => processesBelow(join(group, name))))).flat()]
}

function noneIfGone(error: unknown): [] {
  if (harmless.has(codeOf(error))) return []
  throw error
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : ''
}
