import type { SlotStatus } from '../../../src/os/model/slots.ts'
import { readConsole, viewConsole } from '../../../src/lab/vm/stage.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { isoOf, type VariantName, versionOf } from './images.ts'
import { mustExec, vmExec, vmUntil } from './machines.ts'

/** What `muster machine slots` prints on a machine. */
export interface SlotsAnswer {
  readonly slots: readonly SlotStatus[]
  readonly rejected: readonly {
    readonly version: string
    readonly imageId: string
    readonly reason: string
  }[]
}

/** What `muster health` prints on the console in a good boot. */
const verdictMark = /muster health: this (?:boot is|image is known to be) good/

export async function readSlots(lab: VmLab, machine: string): Promise<SlotsAnswer> {
  return JSON.parse(await mustExec(lab, machine, ['muster', 'machine', 'slots', '-o', 'json'])) as SlotsAnswer
}

/** Version of the image that a machine runs. */
export function runningVersion({ slots }: SlotsAnswer): string {
  return slots.find(({ running }) => running)?.version ?? ''
}

/** Waits until this image runs and has been found good, after at least this many boots in total. */
export async function becomesGood(
  lab: VmLab,
  machine: string,
  name: VariantName,
  boots: number,
  seconds = 240,
): Promise<SlotsAnswer> {
  return vmUntil(lab, `${name} is good`, seconds, async () => {
    const log = readConsole(lab.paths(machine).console)
    const { stage, boots: seen } = viewConsole(log)
    if (seen < boots || stage !== 'installed') return undefined
    // On an emulated machine, Node takes long to start. So it is asked only after its console has reported a good boot.
    if (!verdictMark.test(log.slice(log.lastIndexOf('BdsDxe: starting Boot')))) return undefined
    const answer = await readSlots(lab, machine).catch(() => undefined)
    const running = answer?.slots.find((slot) => slot.running)
    return running?.version === versionOf(name) && running.good ? answer : undefined
  })
}

/** Restarts a machine as an administrator does. It may not answer any more, so callers have to count its boots. */
export async function restart(lab: VmLab, machine: string): Promise<void> {
  await vmExec(lab, machine, ['systemctl', 'reboot', '--no-block']).catch(() => undefined)
}

/** Inserts the ISO of another image and upgrades from it, without a restart. Returns what was printed. */
export function upgrade(lab: VmLab, machine: string, name: VariantName): Promise<Upgraded> {
  return withMedia(lab, machine, name, 'muster upgrade --source dir:/run/upgrade/muster')
}

/** What a command about an image printed. */
interface Upgraded {
  readonly code: number
  readonly said: string
}

/** Inserts the ISO of an image, and runs a command while that is mounted at `/run/upgrade`. */
export async function withMedia(
  lab: VmLab,
  machine: string,
  name: VariantName,
  command: string,
  seconds = 240,
): Promise<Upgraded> {
  await lab.insert(machine, isoOf(name))
  // The kernel needs a moment to find the new medium, so this searches all drives until one has the right version.
  const script = `set -e
n=0
until dev=$(for d in /dev/sr*; do [ "$(dd if=$d bs=2048 skip=16 count=1 2>/dev/null | head -c 6 | tail -c 5)" = CD001 ] || continue
  mkdir -p /run/upgrade; mount -o ro $d /run/upgrade
  if grep -q '"version":"${versionOf(name)}"' /run/upgrade/muster/manifest.json; then echo $d; exit; fi
  umount /run/upgrade; done) && [ -n "$dev" ]; do n=$((n+1)); [ $n -lt 60 ]; sleep 0.5; done
${command}
umount /run/upgrade`
  const { code, stdout, stderr } = await vmExec(lab, machine, ['sh', '-c', script], { seconds })
  return { code, said: stdout + stderr }
}
