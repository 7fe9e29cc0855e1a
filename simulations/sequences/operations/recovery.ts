import { existsSync, rmSync } from 'node:fs'
import { backupDirectory } from '../../../src/components/backups.ts'
import { nodeIdOf } from '../../../src/core/identity/peer-id.ts'
import { type Change, demand, fresh, minus, plus, unknown } from '../beliefs.ts'
import { observeNode } from '../observe.ts'
import type { Command, Owner, SavedBackup } from '../owner.ts'
import { backupsOn, lastBackup } from '../promises.ts'
import { sleep } from '../sandbox/time.ts'
import type { Mishaps } from '../sequence.ts'
import type { Machine } from '../site/machine.ts'
import {
  addingKey,
  adopt,
  dispensable,
  idsOf,
  installAll,
  nodeThat,
  otherThan,
  serversOf,
  switchOff,
  untilMissed,
} from './arrange.ts'
import { remove } from './nodes.ts'
import { acceptLoss } from './volumes.ts'

const unattended = '--yes --timeout 5m'

async function backUp(owner: Owner, mishaps: Mishaps = {}): Promise<void> {
  const path = `b${owner.next()}.age`
  // A key that is added meanwhile may not open it.
  const earlier = mishaps.races ? owner.signed : undefined
  await owner.run({ line: `backup ${path} --force`, change: {} }, mishaps)
  if (!existsSync(path)) return
  await owner.must(`backup verify ${path} ${earlier ?? owner.signed}`)
  owner.saved = [...owner.saved, { ...owner.beliefs, path }]
}

/** Brings back the objects and the CA, unless that was replaced, and nothing that was revoked since. */
function restoring(owner: Owner, { path, keys, objects, authority, banned }: SavedBackup): Command {
  const signer = owner.pick(owner.beliefs.keys)
  const opener = keys.includes(signer) ? '' : `--backup-key ${owner.pick(keys)}`
  return {
    line: `restore ${path} --operator-key ${signer} ${opener} ${unattended}`,
    change: {
      history: fresh,
      objects,
      authority: owner.hasRekeyed ? unknown : authority,
      banned: plus(owner.beliefs.banned, ...banned),
    },
  }
}

/** Waits until a node that is to survive alone has the data, and returns the objects in that. */
function survivingObjects(owner: Owner, node: Machine): Promise<readonly string[]> {
  const { history, objects } = owner.beliefs
  return owner.until(() => {
    if (node.isServer) return objects
    const backup = lastBackup([node], history)
    demand(backup !== undefined, 'backed up', `${node.name} has no backup`)
    return objects.slice(0, backup.manifest.revision)
  })
}

/** Revokes something on one side of a split site. It must hold on both once they are one again. */
async function revoke(
  owner: Owner,
  on: Machine,
  what: 'nothing' | 'key' | 'token' | 'node',
): Promise<Change> {
  const { keys, banned, token } = owner.beliefs
  switch (what) {
    case 'nothing':
      return {}
    case 'key':
      await owner.must(`operator remove ${keys[0]} --keep-keys --operator-key ${keys.at(-1)}`, on)
      owner.revoked.add(token)
      return { keys: keys.slice(1), token: fresh }
    case 'token':
      await owner.must(`token rotate ${owner.signed}`, on)
      owner.revoked.add(token)
      return { token: fresh }
    case 'node': {
      const id = nodeIdOf(new Uint8Array(32).fill(owner.next()))
      await owner.must(`node ban ${id} ${owner.signed}`, on)
      owner.revoked.add(token)
      return { banned: plus(banned, id), token: fresh }
    }
  }
}

/** Boots new machines with the file from a backup. */
async function replaceMachines(
  owner: Owner,
  path: string,
  key: string,
  expected: number,
  count: number,
): Promise<Machine[]> {
  if (owner.site.shop?.running) await acceptLoss(owner)
  switchOff(owner, ...owner.site.running)
  if (owner.site.shop) owner.site.shop.objects = {}
  owner.site.appliedManifests.length = 0
  const file = await owner.must(`backup config ${path} --operator-key ${key} --machines ${expected}`)
  if (owner.site.folder !== '') await adopt(owner, file, key)
  return installAll(owner, file, count)
}

export const recovery = {
  backup: (owner: Owner) => backUp(owner, owner.step),

  async restore(owner: Owner) {
    if (owner.saved.length === 0) await backUp(owner)
    await owner.attempt(restoring(owner, owner.pick(owner.saved)))
  },

  async 'restore, on new machines'(owner: Owner) {
    // A backup cannot know what was revoked after it.
    owner.saved = []
    await backUp(owner)
    const backup = owner.saved[0]!
    const key = owner.pick(backup.keys)
    const count = owner.choose('machines', [1, 2, 3])
    if (owner.choose('isOneMissing', [false, false, false, true])) {
      const [on] = await replaceMachines(owner, backup.path, key, count + 1, count)
      const { exit, stderr } = await owner.suffer(
        `restore ${backup.path} --operator-key ${key} ${unattended}`,
        on!,
        {},
      )
      demand(
        exit !== 3 && stderr.includes('--machines'),
        'way out',
        'restore waits for a machine that does not exist',
      )
    }
    const machines = await replaceMachines(owner, backup.path, key, count, count)
    // The settings are those of the new cluster.
    const anything = Object.fromEntries(Object.keys(owner.beliefs).map((name) => [name, unknown]))
    await owner.expect([{ ...anything, keys: [key], members: idsOf(machines) }])
    const command = restoring(owner, backup)
    if (!(await owner.attempt(command))) await owner.run(command)
  },

  async recover(owner: Owner) {
    const on = await nodeThat(owner, (node) => serversOf(owner).some((server) => server !== node))
    if (owner.site.shop) await backUp(owner).then(() => acceptLoss(owner))
    const objects = await survivingObjects(owner, on)
    const lost = owner.nodes.filter((node) => node !== on)
    switchOff(owner, ...lost)
    await untilMissed(owner, on, lost)
    const { voters } = await on.get('GET /v1/plan')
    if (voters.some((id) => id !== on.id) && owner.choose('triesRemove', [false, false, true])) {
      const { exit } = await owner.suffer(`node remove ${owner.pick(lost).id} ${owner.signed}`, on, {})
      demand(exit !== 0, 'exit code', 'remove reports success without a quorum')
    }
    const line = `recover --lost ${idsOf(lost).join()} ${owner.signed} ${unattended}`
    await owner.attempt({ line, on, change: { history: fresh, objects }, isRepair: true })
    if (owner.choose('theyReturn', [true, false])) {
      owner.site.tell('the lost machines return')
      await Promise.all(lost.map((node) => node.boot()))
      await owner.expect([{}])
    } else for (const node of lost) await remove(owner, node)
  },

  async rekey(owner: Owner) {
    const on = owner.pick(owner.nodes)
    const stolen =
      owner.choose('isStolen', [false, true]) && owner.nodes.length > 1 ? [otherThan(owner, on)] : []
    const { banned, members } = owner.beliefs
    const ids = idsOf(stolen)
    const needsBackup = serversOf(owner).every((server) => stolen.includes(server))
    if (needsBackup) await backUp(owner)
    const change: Change = {
      token: fresh,
      authority: fresh,
      history: fresh,
      banned: plus(banned, ...ids),
      members: minus(members, ...ids),
    }
    if (!(await owner.attempt({ line: `rekey ${ids.join()} ${owner.signed} ${unattended}`, on, change })))
      return
    owner.hasRekeyed = true
    switchOff(owner, ...stolen)
  },

  async heal(owner: Owner) {
    const { site } = owner
    const revoked = owner.choose('revoked', ['nothing', 'key', 'token', 'node'])
    if (revoked === 'key' && owner.beliefs.keys.length === 1) await owner.run(await addingKey(owner))
    const lone = await dispensable(owner)
    const server = owner.pick(serversOf(owner).filter((node) => node !== lone))
    const others = owner.nodes.filter((node) => node !== lone)
    await survivingObjects(owner, lone)
    site.tell(`${lone.name} is cut off`)
    site.lan.isolate(lone.index)
    await untilMissed(owner, lone, others)
    await owner.must(`recover --lost ${idsOf(others).join()} ${owner.signed} ${unattended}`, lone)
    // After `dead_after`, the others have data of their own, and no longer yield.
    await sleep(12_000)
    // A side without a quorum can neither be kept nor revoke anything.
    const { conditions } = await server.get('GET /v1/status')
    const isStuck = conditions.some(({ type, status }) => type === 'VotersQuorum' && status === 'false')
    const [kept, dropped] =
      owner.choose('keeps', ['lone', 'others']) === 'lone' || isStuck ? [lone, server] : [server, lone]
    const side = owner.choose('side', ['kept', 'dropped']) === 'kept' || isStuck ? kept : dropped
    const change = await revoke(owner, side, revoked)
    site.tell(`${lone.name} is connected again`)
    site.lan.isolate(undefined)
    await site.quietFor(5_000)
    const { history, objects } = await observeNode(owner, kept)
    const line = `heal --keep ${kept.id} --drop ${dropped.id} --operator-key ${owner.beliefs.keys.at(-1)} ${unattended}`
    await owner.attempt({ line, on: kept, change: { ...change, history, objects }, isRepair: true })
  },

  async 'backup files are lost'(owner: Owner) {
    const server = owner.pick(serversOf(owner))
    owner.site.tell(`${server.name} loses its backup files`)
    rmSync(server.path(backupDirectory), { recursive: true, force: true })
    owner.ledger.forget(server)
    await (owner.choose('reboots', [true, false]) ? server.boot() : sleep(65_000))
    demand(
      backupsOn(server).every(({ path }) => existsSync(path)),
      'backed up',
      'a copy that is gone still counts',
    )
    await owner.expect([{}])
  },
}
