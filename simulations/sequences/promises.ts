import { readdirSync } from 'node:fs'
import { callRoute } from '../../src/api/call.ts'
import { admitRequest } from '../../src/client/admission.ts'
import { KeyFile } from '../../src/client/operator.ts'
import type { StoredBackup } from '../../src/components/backups.ts'
import { linkKeys } from '../../src/components/link-keys.ts'
import { latestFirst } from '../../src/core/backups/manifest.ts'
import { nodeIdOf } from '../../src/core/identity/peer-id.ts'
import { fromHex } from '../../src/core/model/bytes.ts'
import { historyOf } from '../../src/core/model/epoch.ts'
import { hasCode } from '../../src/errors/index.ts'
import { type Beliefs, demand, isHeld, plus } from './beliefs.ts'
import { type Observer, secretsIn } from './observe.ts'
import type { Machine } from './site/machine.ts'

/** What the owner knows and believes. */
interface OwnerView extends Observer {
  readonly beliefs: Beliefs
  readonly nodes: readonly Machine[]
  readonly secrets: ReadonlySet<string>
  readonly revoked: ReadonlySet<string>
}

// What follows from the beliefs, whatever the commands were. Each function throws a `Violation`.

const stranger = nodeIdOf(new Uint8Array(32))

/** Tries every key and token that the owner has ever had, and every banned identity. */
export async function checkEntrances(owner: OwnerView, contact: Machine): Promise<void> {
  const { keys, token, banned, authority } = owner.beliefs
  demand(owner.secrets.has(token), 'way in', 'the owner has never seen the valid token')
  demand(!owner.revoked.has(token), 'token', 'a token that was replaced is valid again')
  demand(!owner.revoked.has(authority), 'authority', 'a CA that was replaced is in use again')
  for (const { name, netbootFile = '' } of owner.nodes)
    demand(
      secretsIn(netbootFile).every((secret) => secret === token),
      'joins',
      `${name} boots machines with an old token`,
    )
  const access = await contact.get('GET /v1/access')
  // The valid keys sign the commands.
  for (const [key, file] of [...owner.keyFiles].filter(([, name]) => !keys.includes(name))) {
    const request = await admitRequest(
      new KeyFile(file, async () => ''),
      { ...access, operators: [key] },
      stranger,
    )
    const answer: unknown = await callRoute(contact.socket, 'POST /v1/order', request).catch(
      (error: unknown) => error,
    )
    demand(hasCode(answer, 'ERR_ORDER_REFUSED'), 'signs', `${contact.name} accepts a request of ${file}`)
  }
  for (const secret of owner.secrets) {
    const { noiseProtocol } = linkKeys(fromHex(secret), access.networkId)
    const isValid = secret === token
    for (const { name, components, operatorGate } of owner.nodes) {
      const { gater } = components.network
      const shakesHands = gater.keys.some((known) => known.noiseProtocol === noiseProtocol)
      const admits = (id: string): boolean =>
        shakesHands && gater.refusalOfNewLink(id, noiseProtocol) === undefined
      const wrong = `${name} ${isValid ? 'refuses the valid' : 'accepts an old'} token`
      demand(admits(stranger) === isValid, 'joins', wrong)
      demand(!banned.some(admits), 'joins', `${name} accepts a banned node`)
      for (const [key, file] of owner.keyFiles) {
        const connects =
          shakesHands &&
          operatorGate.refusal({ key, hasOldToken: !gater.isCurrent(noiseProtocol) }) === undefined
        const text = `${name} ${connects ? 'accepts' : 'refuses'} ${file} with ${isValid ? 'the valid' : 'an old'} token`
        demand(connects === (isValid && keys.includes(file)), 'connects', text)
      }
    }
  }
}

/** No node reboots for a rollout that is held, and no server takes the cluster back to an older manifest. */
export function checkRestraint({ site, beliefs }: OwnerView, before: Beliefs): void {
  for (const { id, name } of site.rolloutReboots.splice(0))
    demand(!isHeld(before, id) || !isHeld(beliefs, id), 'held', `${name} rebooted for a rollout that is held`)
  const editions = site.appliedManifests.map(Number)
  const isRising = editions.every((edition, at) => edition >= (editions[at - 1] ?? 0))
  demand(isRising, 'manifests', `k3s got the editions ${editions.join(', ')}`)
}

export async function runs(
  node: Machine,
  { image, config }: Partial<Pick<Beliefs, 'image' | 'config'>>,
): Promise<boolean> {
  const running = await node.components.installations!.running!()
  return (!image || running?.version === image) && (!config || running?.configId === config)
}

/** A rollout that nothing holds reaches every node. */
export async function checkRollout(nodes: readonly Machine[], found: Beliefs): Promise<void> {
  if (nodes.length < found.members.length) return
  for (const node of nodes)
    demand(
      isHeld(found, node.id) || (await runs(node, found)),
      'finishes',
      `the rollout has not reached ${node.name}`,
    )
}

export function backupsOn({ components }: Machine): readonly StoredBackup[] {
  return components.backupFiles.store.all.filter(({ isImported }) => !isImported)
}

/** The last backup of an epoch that these nodes hold. A banned server's is not copied any further. */
export function lastBackup(
  nodes: readonly Machine[],
  history: string,
  banned: readonly string[] = [],
): StoredBackup | undefined {
  const held = nodes
    .flatMap(backupsOn)
    .filter(({ manifest }) => !banned.includes(manifest.signer))
    .filter(({ manifest }) => !manifest.isPinned && historyOf(manifest) === history)
  const lastAt = Math.max(...held.map(({ manifest }) => manifest.takenAt))
  // Servers that start together may each take one.
  return held.filter(({ manifest }) => manifest.takenAt >= lastAt - 2).toSorted(latestFirst)[0]
}

/** The last backup is on four nodes, or on all, and exactly the valid keys open it. */
export function checkLastBackup({ keyFiles }: OwnerView, nodes: readonly Machine[], found: Beliefs): void {
  const last = lastBackup(nodes, found.history, found.banned)
  if (last === undefined) {
    const isStarting = nodes.some(({ uptimeMs }) => uptimeMs < 40_000)
    return demand(isStarting, 'backed up', 'this epoch has no backup')
  }
  const keys = plus(last.manifest.operators.map((key) => keyFiles.get(key) ?? key)).join()
  demand(keys === found.keys.join(), 'backed up', `the last backup opens with ${keys}`)
  const copies = nodes.filter((node) => backupsOn(node).some(({ id }) => id === last.id)).length
  demand(
    copies >= Math.min(4, nodes.length),
    'backed up',
    `only ${copies} of ${nodes.length} nodes have the last backup`,
  )
}

/** A sequence lasts less than a day. So a backup stays where it is, until three later ones of its epoch are there. */
export class BackupLedger {
  readonly #known = new Map<string, StoredBackup>()
  readonly #places = new Map<string, readonly StoredBackup[]>()

  /** The owner has deleted this machine's files. */
  forget({ name }: Machine): void {
    this.#places.delete(name)
  }

  check(nodes: readonly Machine[]): void {
    for (const backup of nodes.flatMap(backupsOn)) this.#known.set(backup.id.slice(0, 12), backup)
    for (const node of nodes) this.#compare(node.name, backupsOn(node))
    this.#compare(
      'the share',
      readdirSync('share').flatMap((name) => this.#known.get(name.slice(-16, -4)) ?? []),
    )
  }

  #compare(place: string, held: readonly StoredBackup[]): void {
    for (const { id, manifest: old } of this.#places.get(place) ?? []) {
      const heirs = held.filter(
        ({ manifest }) =>
          !manifest.isPinned && historyOf(manifest) === historyOf(old) && manifest.takenAt >= old.takenAt,
      )
      const isKept = held.some((one) => one.id === id) || (!old.isPinned && heirs.length >= 3)
      demand(isKept, 'way back', `backup ${id.slice(0, 12)} of epoch ${old.epoch} is gone from ${place}`)
    }
    this.#places.set(place, held)
  }
}
