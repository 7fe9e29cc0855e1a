import { expect } from 'vitest'
import type { Lab } from '../../../src/lab/lab.ts'
import { rolesOf, silentPairs, until } from '../../support/site.ts'
import { oneEtcd } from '../support/etcd.ts'
import { Witness } from '../support/witness.ts'

/** Three servers that have just started lose their power while they form etcd, and go on as before. */
export async function cutPowerInFormation(lab: Lab): Promise<void> {
  const witness = new Witness(lab)
  await until(
    lab,
    'the first server runs',
    60,
    (said) =>
      said.size === 3 &&
      [...said.values()].every(({ plan }) => plan?.phase === 'granted') &&
      [...said.values()].some(({ note }) => /etcd has \d of 3 voting members/.test(note)),
  )
  const before = await witness.look()
  await Promise.all(lab.hosts.map(({ name }) => lab.cutPower(name)))
  await Promise.all(lab.hosts.map(({ name }) => lab.start(name)))
  const after = await until(
    lab,
    'active after the power cut',
    180,
    (said) => said.size === 3 && [...said.values()].every(({ plan }) => plan?.phase === 'active'),
  )
  expect(rolesOf(after)).toEqual(rolesOf(before))
  await oneEtcd(lab, await witness.look())
  // Chartered, granted, active: no plan was made twice.
  expect([...after.values()].map(({ plan }) => plan!.generation)).toEqual([2, 2, 2])
  expect(await silentPairs(lab, after)).toEqual([])
}
