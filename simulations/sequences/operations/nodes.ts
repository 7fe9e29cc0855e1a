import { demand, minus, plus } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { sleep } from '../sandbox/time.ts'
import type { Mishaps } from '../sequence.ts'
import { type Machine, newHardware } from '../site/machine.ts'
import {
  currentToken,
  letIn,
  nodeThat,
  otherThan,
  serversOf,
  siteFile,
  switchOff,
  untilMissed,
} from './arrange.ts'

/** A worker, or a server that a worker can replace. */
function replaceable(owner: Owner): Promise<Machine> {
  return nodeThat(
    owner,
    ({ isServer }) => !isServer || (serversOf(owner).length === 3 && owner.nodes.length > 3),
  )
}

/** Removes a node that is switched off. */
export async function remove(owner: Owner, node: Machine, mishaps: Mishaps = {}): Promise<void> {
  const on = otherThan(owner, node)
  await untilMissed(owner, on, [node])
  const { config, hasWindow, isPaused, without } = owner.beliefs
  // A worker that lacks the configuration is promoted only in the maintenance window. The manual has this way out.
  if (node.isServer && config !== '' && hasWindow && !isPaused) {
    await sleep(30_000)
    const line = `rollout resume --window always --without ${node.id} ${owner.signed}`
    await owner.run({ line, change: { hasWindow: false, without: plus(without, node.id) } })
  }
  const change = { members: minus(owner.beliefs.members, node.id) }
  const command = { line: `node remove ${node.id} ${owner.signed}`, on, change, delayMs: 15_000 }
  if (!(await owner.run(command, mishaps))) await owner.run(command)
}

export const nodes = {
  async remove(owner: Owner) {
    const node = await replaceable(owner)
    switchOff(owner, node)
    await remove(owner, node, owner.step)
  },

  async leave(owner: Owner) {
    const on = await replaceable(owner)
    if (
      !(await owner.attempt({
        line: 'node leave',
        on,
        change: { members: minus(owner.beliefs.members, on.id) },
      }))
    )
      return
    if (!owner.choose('returns', [false, true])) return switchOff(owner, on)
    await owner.must('node leave --cancel', on)
    await letIn(owner, on)
  },

  async reset(owner: Owner, chosen?: Machine) {
    const on = chosen ?? (await replaceable(owner))
    const { id } = on
    const line = 'machine reset --level factory'
    // It runs on the machine, where the node shows as departed until the command is repeated.
    const { exit } = await owner.suffer(line, on, { ...owner.step, losesPower: false })
    if (exit !== 0) {
      await owner.site.quietFor(10_000)
      const { exit: again, stderr } = await owner.suffer(line, on, {})
      const advice = /--accept-loss [^`]+/.exec(stderr)?.[0]
      if (again !== 0) {
        // The owner gives up what a restore has replaced. The shop notices if that costs current data.
        demand(advice !== undefined, 'succeeds', stderr)
        await owner.must(`${line} ${advice}`, on)
      }
    }
    await owner.expect([{ members: minus(owner.beliefs.members, id) }])
    owner.ledger.forget(on)
    await on.boot()
    demand(on.id !== id, 'members', `${on.name} has kept its identity`)
    await letIn(owner, on)
  },

  async 'identity keep'(owner: Owner) {
    const on = owner.pick(owner.nodes)
    owner.site.tell(`the disk of ${on.name} moves into another machine`)
    on.birth = { ...on.birth, ...newHardware() }
    await on.boot()
    const line = `identity keep ${owner.signed}`
    const { exit } = await owner.suffer(line, on, owner.step)
    if (exit !== 0) await owner.must(line, on)
    await owner.expect([{}])
  },

  /** It is for a site without a cluster, and must not disturb one that has it. */
  start: (owner: Owner) =>
    owner.attempt({
      line: `start --without ${owner.pick(owner.nodes).id} ${owner.signed}`,
      change: {},
      mayRefuse: true,
    }),

  async 'power cut'(owner: Owner) {
    await owner.site.cutPower()
    await owner.expect([{}])
  },

  async 'server is replaced'(owner: Owner) {
    const server = await nodeThat(owner, ({ isServer }) => isServer && serversOf(owner).length === 3)
    switchOff(owner, server)
    await letIn(owner, await owner.site.install(siteFile((await currentToken(owner)).token)))
    await remove(owner, server)
  },
}
