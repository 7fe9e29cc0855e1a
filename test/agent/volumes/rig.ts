import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { onTestFinished } from 'vitest'
import { createCrypto } from '../../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import { type Catalog, signCatalog } from '../../../src/agent/features/volumes/protection/catalog.ts'
import type { Stage } from '../../../src/agent/features/volumes/protection/directories.ts'
import type { Copy, FoundDirectory } from '../../../src/agent/features/volumes/protection/survey.ts'
import { defaultStorage, directoryOf, type LocalVolume } from '../../../src/core/model/volumes.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import type { Work } from '../../../src/agent/features/volumes/work.ts'
import type { Crypto } from '../../../src/core/model/crypto.ts'
import type { Peer } from '../../../src/agent/features/volumes/protection/peers.ts'

export type TestNode = Peer & { readonly crypto: Crypto; readonly spareBytes: number }

export const work: Work = { signal: new AbortController().signal, report: () => undefined }
export const name: string = `pvc-${'a'.repeat(36)}`
export const claim = 'shop/db'
const shape = { storageClass: '', capacity: '' }

export function newNode(host: string, isServer = false): TestNode {
  const identity = identityFromSeed(generateSeed())
  const state = {
    zone: '',
    isWitness: false,
    isLeaving: false,
    isConnected: true,
    isReady: true,
    spareBytes: 0,
  }
  return { ...state, id: identity.nodeId, name: host, isServer, crypto: createCrypto({ identity }) }
}

/** As the first of these nodes sees them. */
export function peersOf(all: readonly TestNode[], more: object = {}): object {
  const find = (word: string): Peer | undefined => all.find((one) => one.id === word || one.name === word)
  const nameOf = (id: string): string | undefined => find(id)?.name
  return {
    all,
    own: all[0],
    find,
    nameOf,
    operators: [sha256('key')],
    banned: [],
    network: 'ours',
    history: '',
    ...more,
  }
}

export function pathOf(generation: number, volume: string = name): string {
  return `${defaultStorage}/${volume}_shop_db_${generation}-00000000`
}

export function volumeOn(node: Peer, generation = 0): LocalVolume {
  return {
    name,
    claim,
    node: node.name,
    path: pathOf(generation),
    createdAt: 0,
    shape,
    writers: { [generation]: node.id },
  }
}

export function directoryOn(peer: Peer, generation: number, stage: Stage = 'live'): FoundDirectory {
  return { ...directoryOf(pathOf(generation)), path: pathOf(generation), peer, stage, isFilling: false }
}

export function catalogOf(
  owner: TestNode,
  generation: number,
  takenAt = 1,
  volume: string = name,
  network = 'ours',
): Catalog {
  const directory = basename(pathOf(generation, volume))
  const snapshot = {
    id: sha256(`${takenAt}`),
    takenAt,
    clock: 0,
    bytes: 1,
    directory,
    kind: 'scheduled',
  } as const
  const origin = {
    owner: owner.id,
    volume,
    claim,
    sealed: '00',
    operators: [sha256('key')],
    config: sha256(''),
  }
  return signCatalog(
    {
      ...origin,
      network,
      node: owner.name,
      shape,
      serial: 1,
      snapshots: [snapshot],
      list: [`lists/${sha256('')}`, 0],
    },
    owner.crypto,
  )
}

export function copyOn(holder: Peer, catalog: Catalog): Copy {
  return { catalog, place: holder.name, holder: holder.id }
}

export function newRoot(): string {
  const root = mkdtempSync(join(tmpdir(), 'muster-volumes-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  return root
}
