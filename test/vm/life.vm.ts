// Proves the life of one machine: it installs image A from the ISO, is upgraded to B, finds B good, gets a bad image,
// tries it three times, returns to B by itself, reports that, and never accepts the bad one again. What somebody chose in
// the boot loader keeps none of this from happening. When it goes down, its pods end before what they need.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { VmLab } from '../../src/lab/vm/vm-lab.ts'
import { timeFactor } from '../support/time-factor.ts'
import { isoOf, versionOf } from './support/images.ts'
import { mustExec, withVms } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { becomesGood, readSlots, restart, runningVersion, upgrade } from './support/slots.ts'
import { signingKey } from '../../src/os/image/signing.ts'
import { testImageKey } from '../support/image-key.ts'

it.skipIf(isSkipped)(
  `one machine installs itself from the ISO, gets a bad image, and goes back by itself${skipNote}`,
  async () => {
    await withVms({ name: 'life', nodes: 1, iso: isoOf('a') }, async (lab) => {
      const first = await becomesGood(lab, 'm1', 'a', 2)
      expect(first.rejected).toEqual([])
      const nodeId = (await mustExec(lab, 'm1', ['cat', '/etc/machine-id'])).trim()
      await pausesAndShows(lab, 'm1')
      expect(await mustExec(lab, 'm1', ['stat', '--file-system', '--format=%T', '/persist'])).toBe('xfs\n')
      const reflink = 'cd /var/lib/rancher; echo text >a; cp --reflink=always a b; rm a b'
      await mustExec(lab, 'm1', ['sh', '-ec', reflink])
      // Image A is made from a base, whose publisher the machine must not trust.
      const keys = await mustExec(lab, 'm1', ['sh', '-c', 'cat /usr/lib/muster/image-keys/*'])
      expect(keys).toBe(signingKey(testImageKey(), false).publicPem)
      const randomisation = await mustExec(lab, 'm1', ['cat', '/proc/sys/kernel/randomize_va_space'])
      expect(randomisation).toBe(lab.state.settings.accelerator === 'tcg' ? '0\n' : '2\n')

      await upgradeAndRestart(lab, 'a', 'b')
      const { slots } = await becomesGood(lab, 'm1', 'b', 3)
      const versions = slots.flatMap(({ good, version }) => (good ? version : []))
      expect(versions.toSorted()).toEqual([versionOf('a'), versionOf('b')])

      await upgradeAndRestart(lab, 'b', 'panics')
      // Three boots of the bad image, and one of the good one.
      const third = await becomesGood(lab, 'm1', 'b', 3 + 3 + 1, 480)
      expect((await lab.status())[0]?.console.boots).toBe(3 + 3 + 1)
      expect(lab.console('m1')).toContain(
        'shows its menu for 1 s at every boot (LoaderConfigTimeout): override cleared',
      )
      await endedPodInOrder(lab, 'm1')
      expect(lab.console('m1').match(/Kernel panic - not syncing/g)).toHaveLength(3)
      expect(third.rejected.map(({ version }) => version)).toEqual([versionOf('panics')])
      const table = await mustExec(lab, 'm1', ['muster', 'machine', 'slots'])
      process.stdout.write(table)
      expect(table).toContain(versionOf('panics'))

      const again = await upgrade(lab, 'm1', 'panics')
      expect(again.code).not.toBe(0)
      expect(again.said).toContain('ERR_IMAGE_REJECTED')
      // It is still the same machine.
      expect((await mustExec(lab, 'm1', ['cat', '/etc/machine-id'])).trim()).toBe(nodeId)
    })
  },
  3_600_000 * timeFactor,
)

async function upgradeAndRestart(lab: VmLab, from: 'a' | 'b', to: 'b' | 'panics'): Promise<void> {
  // Somebody made the present image the default, in the menu of the boot loader.
  await mustExec(lab, 'm1', ['bootctl', 'set-default', `muster_${versionOf(from)}.efi`])
  expect(await upgrade(lab, 'm1', to)).toMatchObject({
    code: 0,
    said: expect.stringContaining('(LoaderEntryDefault): override cleared'),
  })
  const staged = await readSlots(lab, 'm1')
  expect(runningVersion(staged)).toBe(versionOf(from))
  expect(staged.slots.find(({ next }) => next)).toMatchObject({ version: versionOf(to), triesLeft: 3 })
  await startPod(lab, 'm1')
  await mustExec(lab, 'm1', ['bootctl', 'set-timeout', '1'])
  await restart(lab, 'm1')
}

/** A paused machine has no time, and its screen can be pictured all the same. */
async function pausesAndShows(lab: VmLab, machine: string): Promise<void> {
  const uptime = async (): Promise<number> =>
    Number.parseFloat(await mustExec(lab, machine, ['cat', '/proc/uptime']))
  const [startedAt, before] = [performance.now(), await uptime()]
  await lab.pause(machine)
  const picture = join(lab.state.directory, 'screen.png')
  await lab.screenshot(machine, picture)
  await sleep(10_000)
  await lab.resume(machine)
  const passed = (await uptime()) - before
  expect(passed).toBeLessThan((performance.now() - startedAt) / 1_000 - 9)
  expect(readFileSync(picture).subarray(1, 4).toString()).toBe('PNG')
}

const podEnd = 'the pod has ended'

/** Starts what systemd takes for a pod, made like one by containerd, which takes a while to end. */
async function startPod(lab: VmLab, machine: string): Promise<void> {
  const pod = `end() { trap '' TERM; sleep 3; echo ${podEnd} | systemd-cat; exit; }
trap end TERM; while :; do sleep 1; done`
  const scope = '--scope --unit=cri-containerd-1 --slice=kubepods-besteffort.slice --description=pod'
  const start = `setsid systemd-run ${scope} -p DefaultDependencies=no sh -c "$1" >/dev/null 2>&1 &`
  await mustExec(lab, machine, ['sh', '-c', start, 'sh', pod])
  // After that, systemd has forgotten the order that it gave to the slice by default.
  await mustExec(lab, machine, ['systemctl', 'daemon-reload'])
}

/** Reads in the journal of the last boot what ended when. */
async function endedPodInOrder(lab: VmLab, machine: string): Promise<void> {
  const journal = await mustExec(lab, machine, ['journalctl', '-b', '-1', '-n', '1000', '-o', 'cat'])
  const needed = ['Stopped muster.service', 'Stopped systemd-networkd.service', 'Unmounted persist.mount']
  const [pod = -1, ...others] = [podEnd, ...needed].map((text) => journal.lastIndexOf(text))
  expect({ journal, isInOrder: pod > -1 && others.every((place) => place > pod) }).toEqual({
    journal,
    isInOrder: true,
  })
  // The journal is written to the end, and nothing tries to unmount it before.
  expect(lab.console(machine)).not.toMatch(/Failed unmounting.*var-log-journal/)
}
