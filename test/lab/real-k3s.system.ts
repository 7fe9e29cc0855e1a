// Proves, with a stand-in for k3s, what each host of a lab has for itself where a real k3s runs, and that nothing of it
// is left on this machine.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { hasOneTree } from '../../src/lab/cgroups.ts'
import { endLab } from '../../src/lab/down.ts'
import { createLab, type Lab } from '../../src/lab/lab.ts'
import { run } from '../../src/lab/run.ts'
import { labHome } from '../../src/lab/state.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const dummy = fileURLToPath(new URL('fixtures/dummy-agent.ts', import.meta.url))
const isRoot = process.getuid?.() === 0

describe('a lab with a real k3s', () => {
  let directory: string
  let dismiss: () => void

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'muster-lab-test-'))
    dismiss = reapAfterThisProcess(directory)
    process.env['MUSTER_LAB_DIRECTORY'] = directory
  })

  afterEach(async () => {
    vi.restoreAllMocks()
    for (const name of labHome.names()) await endLab(name)
    dismiss()
    delete process.env['MUSTER_LAB_DIRECTORY']
    rmSync(directory, { recursive: true, force: true })
  })

  it.skipIf(isSkipped || !isRoot)(
    `gives each host the places of a machine, and leaves nothing (needs root)${skipNote}`,
    async () => {
      const before = await traces(directory)
      const lab = await realLab()
      const mark = (host: string): Promise<string> =>
        output(
          lab,
          host,
          `for each in ${places.join(' ')}; do echo "$each"; touch "$each/of-$(hostname)"; done`,
        )
      await Promise.all(['h1', 'h2'].map(mark))
      const seen = await output(lab, 'h1', `ls ${places.join(' ')}`)
      expect(seen.match(/of-h1/g)).toHaveLength(places.length)
      expect(seen).not.toContain('of-h2')
      expect(await traces(directory)).toMatchObject({ marks: before.marks, mounts: before.mounts })

      // The kernel shows each host its own group as the root. The host can make others there, which are nobody else's.
      expect(await output(lab, 'h1', 'cat /proc/1/cgroup')).toMatch(/:\/init\.scope$/m)
      const kubepods = join('/sys/fs/cgroup', hasOneTree() ? '' : 'pids', 'kubepods')
      const pod = 'sleep 1000 >/dev/null 2>&1 &'
      await output(lab, 'h1', `mkdir ${kubepods}; ${pod} echo $! >${kubepods}/cgroup.procs`)
      expect(await output(lab, 'h2', `ls -d ${kubepods} 2>&1 || true`)).toContain('No such file')

      // As after a real power loss: the disk stays, memory does not, and the kernel says that it booted.
      const bootId = await output(lab, 'h1', 'cat /proc/sys/kernel/random/boot_id')
      await lab.cutPower('h1')
      await lab.start('h1')
      expect(await output(lab, 'h1', 'cat /proc/sys/kernel/random/boot_id')).not.toBe(bootId)
      expect(await output(lab, 'h1', `ls /run /var/lib/kubelet`)).toMatch(/^\/run:\n(?!.*of-h1)[^]*of-h1/)
      expect(await output(lab, 'h1', `ls -d ${kubepods} 2>&1 || true`)).toContain('No such file')

      expect(await output(lab, 'h1', 'kubectl get nodes')).toBe('kubectl get nodes\n')
      expect(await output(lab, 'h1', 'cat /var/lib/rancher/k3s/agent/images/pause.tar')).toBe('an image')
      await lab.down()
      expect(await traces(directory)).toEqual(before)
      expect(readdirSync(directory)).toEqual(['k3s-release'])
    },
  )

  it.skipIf(isSkipped || !isRoot || hasOneTree())(
    `gives a host the single tree of cgroup v2 (needs root, and a machine that has v1 beside it)${skipNote}`,
    async () => {
      const script = `
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        passed=$(cat /sys/fs/cgroup/cgroup.subtree_control)
        "$@" lab up --name real --nodes 1 --k3s "$RELEASE/k3s" --wait none
        "$@" lab exec h1 --name real -- sh -c 'cat /proc/1/cgroup; ls -d /sys/fs/cgroup/*/'
        "$@" lab down --name real
        ls -d /sys/fs/cgroup/muster* || true
        [ -n "$passed" ] || for each in $(cat /sys/fs/cgroup/cgroup.subtree_control); do
          echo "-$each" >/sys/fs/cgroup/cgroup.subtree_control
        done`
      const main = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
      const command = ['unshare', '--mount', 'sh', '-ec', script, 'sh', process.execPath, main]
      const { code, stdout, stderr } = await run(command, {
        environment: { ...process.env, RELEASE: makeRelease() },
        timeoutMs: 60_000 * timeFactor,
      })
      expect(code, stderr).toBe(0)
      expect(stdout).toContain('0::/init.scope\n')
      expect(stdout.match(/^\/.*$/gm)).toEqual(['/sys/fs/cgroup/init.scope/', '/sys/fs/cgroup/muster/'])
    },
  )

  it.skipIf(isSkipped)('is refused to an ordinary user', async () => {
    vi.spyOn(process, 'getuid').mockReturnValue(1_000)
    await expect(realLab()).rejects.toMatchObject({ code: 'ERR_LAB_RIGHTS' })
  })

  /** A directory with a stand-in for k3s, and an image beside it. */
  function makeRelease(): string {
    const release = join(directory, 'k3s-release')
    mkdirSync(join(release, 'images'), { recursive: true })
    writeFileSync(join(release, 'images/pause.tar'), 'an image')
    writeFileSync(join(release, 'k3s'), '#!/bin/sh\necho "$@"\n')
    chmodSync(join(release, 'k3s'), 0o755)
    return release
  }

  function realLab(): Promise<Lab> {
    const k3s = join(makeRelease(), 'k3s')
    const program = [process.execPath, dummy]
    return createLab({ name: 'real', nodes: 2, k3s, config: 'x: 1\n', program })
  }
})

const places = [
  '/run',
  '/etc/rancher',
  '/etc/cni',
  '/var/lib/kubelet',
  '/var/lib/cni',
  '/var/log/pods',
  '/var/log/containers',
]

async function output(lab: Lab, host: string, script: string): Promise<string> {
  const { code, stdout, stderr } = await lab.exec(host, ['sh', '-ec', script])
  if (code !== 0) throw new Error(`${host}: ${script}: ${stderr}`)
  return stdout
}

/** What the lab in this directory might leave on this machine: files, control groups, mounts. */
async function traces(directory: string): Promise<{ marks: unknown; groups: string; mounts: string[] }> {
  const marks = places.map(
    (place) => existsSync(place) && readdirSync(place).filter((name) => name.startsWith('of-')),
  )
  const groups = await run(['find', '/sys/fs/cgroup', '-name', 'muster-*-real'])
  // Only where a host mounts: tests beside this one mount elsewhere, for network namespaces and roots of their own.
  const isOfHosts = (target: string): boolean =>
    [...places, '/etc', '/var/lib', '/var/log'].includes(target) ||
    [directory, '/proc', '/sys', '/etc/rancher', '/var/lib/rancher'].some((top) => target.startsWith(top))
  const targets = await run(['findmnt', '--list', '--noheadings', '--output', 'TARGET'])
  const mounts = targets.stdout.split('\n').filter(isOfHosts)
  expect(mounts).toContain('/proc')
  return { marks, groups: groups.stdout, mounts }
}
