// Proves on real firmware, loader and kernel that a bad image costs a machine only three tries: it returns to the good
// one by itself, and says why. life.vm.ts has an image whose first program exits, and offers it a second time.
import { expect } from 'vitest'
import type { HealthBaseline } from '../../../src/os/model/records.ts'
import { type VariantName, versionOf } from '../support/images.ts'
import { mustExec, withVms } from '../support/machines.ts'
import { prepareDisk } from '../support/prepared-disk.ts'
import { becomesGood } from '../support/slots.ts'

/** A machine that was well: it had a link. */
const wellBefore: HealthBaseline = {
  agent: true,
  peers: '',
  k3sReady: false,
  links: 1,
  full: '',
}

/** What the console says at each try, and the reason that is kept. */
interface BadImage {
  readonly name: VariantName
  readonly what: string
  readonly baseline: HealthBaseline | null
  readonly sign: RegExp
  readonly reason: string
}

export const badImages: readonly BadImage[] = [
  {
    name: 'hangs',
    what: 'that hangs',
    baseline: null,
    sign: /this image hangs/g,
    reason: 'it never passed the boot health check',
  },
  {
    name: 'no-network',
    what: 'that never gets onto the network',
    baseline: { ...wellBefore, peers: '12D3KooWsomebody' },
    sign: /this boot is not good: network: none of the 1 known peers is connected/g,
    reason: 'none of the 1 known peers is connected',
  },
]

export async function checkBadImage({ name, baseline, sign, reason }: BadImage): Promise<void> {
  await withVms({ name: `bad-${name}`, nodes: 1, iso: '', start: false }, async (lab) => {
    await prepareDisk(lab.paths('m1').disk, 'a', name, baseline)
    await lab.start('m1')
    // Three boots of the bad image, and one of the good one.
    const boots = 3 + 1
    const { rejected } = await becomesGood(lab, 'm1', 'a', boots, 360)
    expect((await lab.status())[0]?.console.boots).toBe(boots)
    expect(lab.console('m1').match(sign)).toHaveLength(3)
    expect(rejected.map(({ version }) => version)).toEqual([versionOf(name)])
    const table = await mustExec(lab, 'm1', ['muster', 'machine', 'slots'])
    process.stdout.write(table)
    const row = table.split('\n').find((line) => line.includes(versionOf(name)))
    expect(row).toContain(reason)
  })
}
