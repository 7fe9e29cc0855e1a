import type { PlanHeader } from './plan.ts'

// The level of a cluster: the forms and rules that all its machines understand. Machines of different versions live
// together, because nobody writes a form above the level of the cluster's plan, and a plan raises the level only when
// every machine in it has said that it understands the next one. Plans of every level are read, because chains and
// backups hold them. Only those from `levelMin` on are written.
//
//   1  muster 0.1.0
//   2  causes are codes, and each kind of change and statement has its own name
//   3  plans carry the signatures behind their settings, and a request names the settings that it changes
//   4  what was revoked cannot return, and a request for an epoch or a heal carries its bans and its new token;
//      a maintenance window has weekdays and a time zone
//   5  a rollout can be delegated to Kubernetes, restart nodes, and ignore holds
//   6  a ban that could cost a quorum names the bans before it, and waits for its plan; nodes get LAN addresses

/** The highest level that this version understands. */
export const levelMax = 6

/** The lowest level of a cluster in which this version runs. An older cluster is upgraded through muster 0.5.0. */
export const levelMin = 5

/** The version of muster as a node's record shows it, with the highest level that the node understands. */
export function announce(version: string, level: number): string {
  return level === 1 ? version : `${version}+level${level}`
}

/** Splits what `announce` wrote. No mark means level 1, which a node also announces if it cannot tell its level. */
export function announced(text: string): { readonly version: string; readonly level: number } {
  const found = /^(.*)\+level([1-9]\d{0,5})$/.exec(text)
  return found === null ? { version: text, level: 1 } : { version: found[1] ?? '', level: Number(found[2]) }
}

/** The level of a plan. Without one it is 1, as in a header that names none. */
export function levelOf(header: Pick<PlanHeader, 'level'> | undefined): number {
  return header?.level ?? 1
}
