// Proves that a machine that is given away takes no secret along: after `muster machine reset --level erase`, it is off,
// and every byte of its disk is zero.
import { closeSync, openSync, readSync } from 'node:fs'
import { expect } from 'vitest'
import { hasPower } from '../../../src/lab/vm/state.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { mustExec, vmExec, vmUntil } from '../support/machines.ts'

export async function checkErase(lab: VmLab): Promise<void> {
  const { disk } = lab.paths('m1')
  await mustExec(lab, 'm1', ['sh', '-c', 'echo secret of a volume >/persist/secret; sync'])
  expect(pieces(disk).some((piece) => piece.includes('secret of a volume'))).toBe(true)
  // It is alone, so nobody could certify that it leaves.
  const reset = ['muster', 'machine', 'reset', '--level', 'erase', '--force', '--timeout', '1s']
  await mustExec(lab, 'm1', reset)
  await vmExec(lab, 'm1', ['systemctl', 'reboot', '--no-block']).catch(() => undefined)
  await vmUntil(lab, 'the machine is off', 600, () => (hasPower(lab.machines[0]!) ? undefined : true))
  expect(lab.console('m1')).toMatch(/muster: \/dev\/vda is erased; powering off/)
  for (const piece of pieces(disk)) expect(piece.equals(zeroes.subarray(0, piece.length))).toBe(true)
}

const zeroes = Buffer.alloc(64 * 2 ** 20)

/** The content of a disk, piece by piece. */
function* pieces(path: string): Generator<Buffer> {
  const file = openSync(path, 'r')
  const buffer = Buffer.alloc(zeroes.length)
  try {
    for (let length = 1; length > 0;) {
      length = readSync(file, buffer, 0, buffer.length, null)
      if (length > 0) yield buffer.subarray(0, length)
    }
  } finally {
    closeSync(file)
  }
}
