import type { BackupItem } from '../../src/api/resources.ts'
import type { BackupManifest, KnownBackup } from '../../src/core/backups/manifest.ts'
import { expired, heirsOf } from '../../src/core/backups/retention.ts'
import { historyOf } from '../../src/core/model/epoch.ts'
import type { ClusterPlan } from '../../src/core/model/plan.ts'
import type { Random } from '../../src/core/model/random.ts'
import { serversOf } from '../../src/core/planner/evidence.ts'
import { stream } from '../kernel/streams.ts'
import type { Snapshot } from './k3s-parts.ts'
import { databaseOf } from './k3s-data.ts'
import type { Machine } from './machine.ts'
import { taggedDigest } from './tagged-crypto.ts'
import type { Surroundings } from './surroundings.ts'

/** The server that takes a backup, and three other nodes. */
const holdersMax = 4
/** Every backup has one byte. The disks are so small that they are pruned all the time. */
const budgetBytes = 1
/** The share of copies that the disk damages. */
const damagedShare = 0.05

/** A snapshot of etcd's list of writes, with as much of a manifest as retention and the client read. */
export interface Backup extends KnownBackup {
  readonly snapshot: Snapshot
  /** Of one node's copy. The node finds that out only when it hashes the file. */
  readonly isDamaged?: boolean
}

/** The backups of a site. Taking and copying are modelled; pruning is the production function. */
export class Backups {
  readonly #world: Surroundings
  readonly #pruned: (machine: Machine, before: readonly Backup[], after: readonly Backup[]) => void
  readonly #random: Random
  /** By node, so that a wiped disk has none. */
  readonly #held = new Map<string, readonly Backup[]>()
  readonly #uploaded = new Map<string, readonly Backup[]>()
  /** All that were ever taken, oldest first. The operator has each as a file. */
  readonly all: Backup[] = []

  constructor(
    world: Surroundings,
    pruned: (machine: Machine, before: readonly Backup[], after: readonly Backup[]) => void,
  ) {
    this.#world = world
    this.#pruned = pruned
    this.#random = stream(world.plan.seed, 'backups')
  }

  /** This server takes a backup, and the nodes of its history that it reaches copy it. */
  take(server: Machine): void {
    const snapshot = databaseOf(this.#world.k3s.placeOf(server.index))
    const header = planOf(server)?.header
    if (snapshot === undefined || header?.phase !== 'active') return
    const { clusterId, epoch, origin = '', generation } = header
    const serial = this.all.length
    const manifest = {
      ...{ clusterId, epoch, origin, generation, serial, signer: server.id, isPinned: false, bytes: 1 },
      ...{ revision: snapshot.writes.length, elapsedSeconds: Math.floor(this.#world.timeline.now / 1_000) },
    } as BackupManifest
    const backup = { id: taggedDigest('backup', { serial }), manifest, snapshot }
    this.all.push(backup)
    const isOurs = (one: Machine): boolean => {
      const theirs = planOf(one)?.header
      return one !== server && theirs !== undefined && historyOf(theirs) === historyOf(header)
    }
    for (const holder of [server, ...this.#around(server).filter(isOurs)].slice(0, holdersMax)) {
      const copy = this.#random.unit() < damagedShare ? { ...backup, isDamaged: true } : backup
      this.#held.set(nodeOf(holder), [...(this.#held.get(nodeOf(holder)) ?? []), copy])
    }
  }

  prune(machine: Machine): void {
    const plan = planOf(machine)
    const held = this.#held.get(nodeOf(machine))
    if (plan === undefined || held === undefined) return
    const servers = serversOf(plan.body.assignments).map(({ nodeId }) => nodeId)
    const context = { ...plan.header, servers }
    const victims = expired(held, context, budgetBytes)
    if (victims.length === 0) return
    const damaged = heirsOf(victims, held, context).filter(({ isDamaged }) => isDamaged)
    const gone = damaged.length > 0 ? damaged : victims
    const kept = held.filter((one) => !gone.includes(one))
    this.#held.set(nodeOf(machine), kept)
    this.#pruned(machine, held.filter(isGood), kept.filter(isGood))
  }

  /** The operator's file stays on this node for longer than any run. */
  upload(machine: Machine, backup: Backup): void {
    this.#uploaded.set(nodeOf(machine), [...(this.#uploaded.get(nodeOf(machine)) ?? []), backup])
  }

  /** What this machine can read: its own backups, and those of the nodes that it is connected to. */
  list(machine: Machine): readonly (BackupItem & { readonly backup: Backup })[] {
    const near = this.#around(machine)
    return this.all.flatMap((backup) => {
      const holders = near.filter((one) => this.#holds(one, backup)).map(nodeOf)
      const { id, manifest } = backup
      const item = { ...manifest, id, history: historyOf(manifest), holders } as unknown as BackupItem
      return holders.length === 0 ? [] : [{ ...item, backup }]
    })
  }

  #holds(machine: Machine, backup: Backup): boolean {
    return [this.#held, this.#uploaded].some((store) => store.get(nodeOf(machine))?.includes(backup))
  }

  #around(machine: Machine): readonly Machine[] {
    const { machines, network } = this.#world
    const linked = network.linksOf(machine.index).filter((index) => network.reaches(machine.index, index))
    return machines.filter((one) => one === machine || (one.isOn && linked.includes(one.index)))
  }
}

function isGood({ isDamaged }: Backup): boolean {
  return isDamaged !== true
}

function planOf({ core }: Machine): ClusterPlan | undefined {
  return core?.glance().chain.newest?.plan
}

function nodeOf({ identity }: Machine): string {
  return identity?.id ?? ''
}
