import { fresh, minus, plus } from './beliefs.ts'
import { addingKey, serversOf } from './operations/arrange.ts'
import type { Command, Owner } from './owner.ts'
import type { Machine } from './site/machine.ts'

/** What a colleague runs at the same moment, through another node. It changes what the command changes, if any command can. */
export async function rivalOf(owner: Owner, line: string, on: Machine): Promise<Command> {
  const others = owner.nodes.filter(({ id }) => id !== on.id && !line.includes(id))
  return { ...(await rivalCommand(owner, line, on)), on: owner.pick(others) ?? on }
}

async function rivalCommand(owner: Owner, line: string, on: Machine): Promise<Command> {
  const { signed, beliefs } = owner
  const settleMs = 1_000 * owner.next()
  if (line.startsWith('spec set'))
    return { line: `spec set timers.settleMs=${settleMs} ${signed}`, change: { settleMs } }
  if (line.startsWith('spec apply'))
    return { line: `spec set k3s.tlsSan=[rival.test] ${signed}`, change: { tlsSan: ['rival.test'] } }
  if (line.startsWith('rollout pause'))
    return {
      line: `rollout resume --window 20:00-22:00 ${signed}`,
      change: { isPaused: false, hasWindow: true },
    }
  if (/^(rollout (resume|abort|start)|config apply)/.test(line))
    return { line: `rollout pause ${signed}`, change: { isPaused: true } }
  if (!line.startsWith('node ban') || serversOf(owner).length < 3) return addingKey(owner)
  // Each ban alone is safe. If both take effect, etcd has lost its quorum.
  const change = { banned: plus(beliefs.banned, on.id), members: minus(beliefs.members, on.id) }
  return {
    line: `node ban ${on.id} --keep-keys ${signed}`,
    change: { ...change, token: fresh },
    firstHalf: change,
  }
}
