import { accessMutants } from './access.ts'
import { afterwardsMutants } from './afterwards.ts'
import { bootstrapMutants } from './bootstrap.ts'
import { clockMutants } from './clocks.ts'
import { consensusMutants } from './consensus.ts'
import { epochMutants } from './epochs.ts'
import { k3sMutants } from './k3s.ts'
import { liarMutants } from './liars.ts'
import { membershipMutants } from './membership.ts'
import type { Mutant } from './mutant.ts'
import { placeMutants } from './places.ts'
import { plannerMutants } from './planner.ts'
import { removalMutants } from './removals.ts'
import { rollOutMutants } from './roll-outs.ts'
import { settingsMutants } from './settings.ts'
import { witnessMutants } from './witnesses.ts'

/**
 * Every seeded bug. Four more are not here, since no site shows them: a server is added beside a halted one; a late
 * promise to an earlier ballot counts for the present one; a proposer takes any of two plans of one ballot; the word of a
 * revoked initialiser counts for the present grant.
 */
export const mutants: readonly Mutant[] = [
  ...consensusMutants,
  ...bootstrapMutants,
  ...membershipMutants,
  ...plannerMutants,
  ...k3sMutants,
  ...liarMutants,
  ...afterwardsMutants,
  ...removalMutants,
  ...accessMutants,
  ...rollOutMutants,
  ...settingsMutants,
  ...witnessMutants,
  ...placeMutants,
  ...epochMutants,
  ...clockMutants,
]
