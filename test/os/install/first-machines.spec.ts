// Proves that the first install media of a site give the right to bootstrap to no more machines than it waits for.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { forFirstMachines, joinOnly, readConfig } from '../../../src/config/index.ts'
import { rightFrom } from '../../../src/os/install/first-machines.ts'
import { noteCount, usedUp } from '../../../src/system/installed-count.ts'

const madeAt = Date.parse('2027-03-01T23:00Z')
const { token } = newNetwork({ name: 'shop', bootstrap: { mode: 'expect', expect: 2 } })
const first = forFirstMachines(`#cloud-config\nmuster: {token: ${token}, admission: open}\n`, madeAt)

function newIso(): string {
  const directory = mkdtempSync(join(tmpdir(), 'muster-iso-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'iso'), Buffer.concat([Buffer.alloc(32_769), Buffer.from('CD001')], 65_536))
  return join(directory, 'iso')
}

/** Installs one machine after so many days each. */
async function rights(iso: string, isStick: boolean, days: readonly number[], text = first) {
  const { config } = readConfig([{ path: '', text }])
  const given = []
  for (const day of days) {
    const right = await rightFrom(config!, iso, madeAt + day * 86_400_000, async () => isStick)
    await right?.use()
    given.push(right?.isGiven)
  }
  return given
}

it('a stick counts its machines, however long it was in the post', async () => {
  expect(await rights(newIso(), true, [0, 20, 20, 0])).toEqual([true, true, false, false])
})

it('media that cannot be written end after three days', async () => {
  expect(await rights(newIso(), false, [0, 0, 3, 4])).toEqual([true, true, true, false])
})

it.each([true, false])('an ISO gives none once its folder knows the cluster (stick: %s)', async (isStick) => {
  const iso = newIso()
  await noteCount(iso, usedUp)
  expect(await rights(iso, isStick, [0])).toEqual([false])
})

it('a stick gives none to a machine that only joins', async () => {
  expect(await rights(newIso(), true, [0], joinOnly(first))).toEqual([undefined])
})
