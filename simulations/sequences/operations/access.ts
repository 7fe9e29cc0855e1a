import type { Admission } from '../../../src/core/model/access.ts'
import { hex } from '../../../src/core/model/bytes.ts'
import { tokenIn } from '../../../src/os/site-config/later-token.ts'
import { type Change, demand, fresh, minus, plus } from '../beliefs.ts'
import type { Command, Owner } from '../owner.ts'
import { sleep } from '../sandbox/time.ts'
import type { Mishaps } from '../sequence.ts'
import type { Machine } from '../site/machine.ts'
import { addingKey, admitting, currentToken, dispensable, otherThan, siteFile, switchOff } from './arrange.ts'

/** Long enough for a machine to join, or to bootstrap a cluster of its own. */
const knockMs = 20_000

async function settingAdmission(owner: Owner, admission: Admission): Promise<Command> {
  const { key, on } = await currentToken(owner)
  return { line: `admission ${admission} --operator-key ${key}`, on, change: { admission } }
}

/** A revocation ends all that its party has held: its own key, then the token, then k3s' keys. */
async function revoking(owner: Owner, command: Command, mishaps: Mishaps): Promise<boolean> {
  const rotated: Change = { ...command.change, token: fresh }
  const { authority } = owner.beliefs
  const whole: Command = owner.choose('keepsKeys', [false, true])
    ? { line: `${command.line} --keep-keys`, change: rotated, firstHalf: command.change }
    : {
        line: command.line,
        change: { ...rotated, authority: fresh, history: fresh },
        firstHalf: [rotated, command.change],
      }
  const isDone = await owner.run({ ...command, ...whole }, mishaps)
  owner.hasRekeyed ||= owner.beliefs.authority !== authority
  return isDone
}

async function ban(owner: Owner, mishaps: Mishaps): Promise<void> {
  const node = await dispensable(owner)
  const { banned, members } = owner.beliefs
  const change = { banned: plus(banned, node.id), members: minus(members, node.id) }
  const command = { line: `node ban ${node.id} ${owner.signed}`, on: otherThan(owner, node), change }
  if (await revoking(owner, command, mishaps)) switchOff(owner, node)
}

/** Boots a new machine. If it is not let in, it must not bootstrap a cluster either. */
async function knock(owner: Owner, file: string, joins: boolean | 'perhaps'): Promise<void> {
  const machine = await owner.site.install(file)
  const joined = { members: plus(owner.beliefs.members, machine.id) }
  if (joins !== true) await sleep(knockMs)
  await owner.expect(joins === 'perhaps' ? [joined, {}] : [joins ? joined : {}])
  if (!owner.nodes.includes(machine)) switchOff(owner, machine)
}

/** Returns the node that was asked. */
async function openNetboot(owner: Owner, mishaps: Mishaps): Promise<Machine> {
  const { key, on } = await currentToken(owner)
  const signer = owner.choose('key', owner.beliefs.keys)
  if (on.netbootFile !== undefined) await owner.must('netboot close', on)
  const mayRefuse = signer !== key && owner.beliefs.admission === 'voucher'
  await owner.run(
    { line: `netboot open --machines 2 --operator-key ${signer}`, on, change: {}, mayRefuse },
    mishaps,
  )
  return on
}

export const access = {
  'operator add': async (owner: Owner) => owner.attempt(await addingKey(owner)),

  async 'operator remove'(owner: Owner) {
    if (owner.beliefs.keys.length === 1) await owner.run(await addingKey(owner))
    const removed = owner.choose('key', owner.beliefs.keys)
    const keys = minus(owner.beliefs.keys, removed)
    const line = `operator remove ${removed} --operator-key ${owner.pick(keys)}`
    await revoking(owner, { line, change: { keys } }, owner.step)
  },

  'token rotate': (owner: Owner) =>
    owner.attempt({ line: `token rotate ${owner.signed}`, change: { token: fresh } }),

  async admission(owner: Owner) {
    await owner.attempt(await settingAdmission(owner, owner.choose('mode', ['open', 'approve', 'voucher'])))
  },

  async admit(owner: Owner) {
    if (owner.beliefs.admission === 'open') await owner.run(await settingAdmission(owner, 'approve'))
    const machine = await owner.site.install(siteFile((await currentToken(owner)).token))
    await owner.expect([{}])
    if (!(await owner.attempt(await admitting(owner, machine)))) switchOff(owner, machine)
  },

  async 'voucher new'(owner: Owner) {
    if (owner.beliefs.admission !== 'voucher') await owner.run(await settingAdmission(owner, 'voucher'))
    const { token, key, on } = await currentToken(owner)
    const signer = owner.choose('key', owner.beliefs.keys)
    const { exit, stdout, stderr } = await owner.suffer(
      `voucher new --machines 1 --operator-key ${signer}`,
      on,
      owner.step,
    )
    demand(exit === 0 || exit === 'interrupted' || signer !== key, 'succeeds', stderr)
    await owner.expect([{}])
    if (exit !== 0) return
    const file = siteFile(token, { voucher: stdout.trim() })
    await knock(owner, file, true)
    if (owner.choose('isUsedTwice', [false, false, true])) await knock(owner, file, false)
  },

  async 'netboot open'(owner: Owner) {
    const on = await openNetboot(owner, owner.step)
    if (on.netbootFile !== undefined)
      await knock(owner, on.netbootFile, owner.beliefs.admission !== 'approve')
  },

  async 'netboot close'(owner: Owner) {
    const on =
      owner.nodes.find(({ netbootFile }) => netbootFile !== undefined) ?? (await openNetboot(owner, {}))
    const { exit } = await owner.suffer('netboot close', on, owner.step)
    demand(
      exit === 'interrupted' || on.netbootFile === undefined,
      'joins',
      `${on.name} still boots new machines`,
    )
    await owner.expect([{}])
  },

  ban: (owner: Owner) => ban(owner, owner.step),

  async unblock(owner: Owner) {
    if (owner.beliefs.banned.length === 0) await ban(owner, {})
    const id = owner.pick(owner.beliefs.banned)
    await owner.attempt({
      line: `node unblock ${id} ${owner.signed}`,
      change: { unblocked: plus(owner.beliefs.unblocked, id) },
    })
  },

  async 'first ISO boots'(owner: Owner) {
    const { firstFile, beliefs } = owner
    const { admission } = beliefs
    const token = tokenIn(firstFile)!
    const isValid = hex(token.secret) === beliefs.token
    const hasVoucher = firstFile.includes('voucher:')
    const trustsSite = beliefs.keys.includes(owner.keyFiles.get(token.operatorKey)!)
    const hasFirstNode = owner.nodes.some(({ id }) => owner.firstNodes.includes(id))
    // Known limits, which the manual lists: such a machine cannot recognise the site, and may bootstrap beside it.
    const isBlind = isValid
      ? hasVoucher && (!trustsSite || (admission === 'open' && !hasFirstNode))
      : !hasFirstNode
    if (isBlind) return owner.site.tell('the first ISO would not recognise the site, and is not booted')
    const isAllowed = isValid && (admission === 'open' || (admission === 'voucher' && hasVoucher))
    await knock(owner, firstFile, isAllowed && (trustsSite || 'perhaps'))
  },
}
