import type { StatusResource } from '../../../src/api/resources.ts'
import type { Random } from '../../../src/core/model/random.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import type { LifeScript } from './script.ts'

/** Why a machine that is switched on is no member. */
export type Outside = 'banned' | 'left' | 'removed' | 'not admitted' | 'old token'

/** What the operator knows of the site from the commands alone. The checks compare the hosts with it. */
export interface Site {
  readonly lab: Lab
  readonly script: LifeScript
  readonly random: Random
  readonly log: (line: string) => void
  /** The members, with the first status in which each had its place. */
  readonly members: Map<string, StatusResource | undefined>
  /** Machines that are on, and must reach nothing. */
  readonly outside: Map<string, { readonly why: Outside; readonly token: string }>
  /** Node ids of former members. */
  readonly former: Map<string, Outside>
  /** The file that the operator installs new machines with. It has the current token. */
  file: string
  token: string
  /** Whether a machine with a rotated token has knocked since all members started. */
  hasKnocked: boolean
  /** A line that the site's file has on every member. */
  applied: string | undefined
  promoteAfterMs: number
  version: number
  clusterId: string | undefined
  etcdId: string | undefined
  /** The member with the shop's volumes, which the operator never gives up. Undefined: hosts run no pods. */
  volumeHost: string | undefined
}

/** Whether the site has fewer machines than servers, after it lost one without a spare. */
export function lacksServer({ members, script }: Site): boolean {
  return members.size < script.servers
}
