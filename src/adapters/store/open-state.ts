import { join } from 'node:path'
import type { BirthRecord } from '../../core/identity/birth.ts'
import type { IdentityDecision } from '../../core/identity/clone.ts'
import { decideIdentity } from '../../core/identity/clone.ts'
import { MusterError } from '../../errors/index.ts'
import { decodeLog, emptyChain, encodeRecords } from './chain-log.ts'
import type { BadCopy } from './copies.ts'
import { asideName, chainNames, copyNames, putInPlace, readCopies, setAside, temporary } from './copies.ts'
import type { ChainMark, CopyState, StateDocument } from './document.ts'
import { decodeCopy, formatVersion } from './document.ts'
import { FileStore } from './file-store.ts'
import type { FileSystem } from './file-system.ts'
import { nodeFileSystem, stateError } from './file-system.ts'
import type { Lock } from '../../system/file-lock.ts'

// Identity key and votes are in one document, so that neither is ever lost alone: a key can never come back with a
// register that is older than the votes sent under it.
//
// There are two copies, because a disk can rot: a sector that was written and synced reads back wrong. A torn write
// cannot damage a copy, since copies are replaced by renaming a file whose bytes are already synced. A persist is
// answered only when *both* copies hold it, so any valid copy is at least as new as the last answered persist. A newer
// copy belongs to a persist that a crash cut short. Nobody was told of that one, so either outcome is right. The higher
// sequence wins, and is written to both copies *before* it is used: otherwise a node could act on the newer copy, lose
// it to rot, and come back with the older one, without its latest votes. If no copy is valid, the identity is lost. The
// files are set aside, and a new identity is made and reported.

/** The result of opening a state directory. */
export interface OpenedState {
  readonly store: FileStore
  /** Ed25519 seed of the identity, 32 bytes. */
  readonly seed: Uint8Array
  /** The identity was just made: this is the first start, or the previous identity was lost. */
  readonly created: boolean
  /** Why a previous identity was lost. Undefined if none was. */
  readonly loss: { readonly kind: 'damaged' | 'cloned'; readonly reason: string } | undefined
  /** What the birth record says about a kept identity; `quarantine` must be resolved by the core. */
  readonly decision: IdentityDecision
  /** What was repaired, one sentence each, for the log. */
  readonly repairs: readonly string[]
}

export interface OpenStateInit {
  readonly directory: string
  /** The machine as it is now. */
  readonly birth: BirthRecord
  /** 32 random bytes for a new identity. */
  readonly createSeed: () => Uint8Array
  /** For tests; the real one by default. */
  readonly fileSystem?: FileSystem
}

/**
 * Opens a state directory, which is created at the first start, and locks it until the store is closed. Throws
 * ERR_STATE_LOCKED, ERR_STATE_FORMAT, ERR_STATE_DAMAGED, ERR_STATE_FULL, ERR_STATE_UNSURE and, for other errors of the
 * file system, ERR_STATE_UNREADABLE. Never makes a new identity because of an error that may pass.
 */
export async function openState(init: OpenStateInit): Promise<OpenedState> {
  const { directory, fileSystem = nodeFileSystem } = init
  try {
    await fileSystem.ensureDirectory(directory)
    const lock = await takeLock(fileSystem, directory)
    try {
      return await openLocked(init, fileSystem, lock)
    } catch (error) {
      await lock.release()
      throw error
    }
  } catch (error) {
    throw stateError(directory, error)
  }
}

async function takeLock(fileSystem: FileSystem, directory: string): Promise<Lock> {
  const lock = await fileSystem.lock(join(directory, 'lock'))
  if ('heldBy' in lock) {
    const pid = lock.heldBy === 0 ? 'unknown' : lock.heldBy
    throw new MusterError('ERR_STATE_LOCKED', { path: directory, pid })
  }
  return lock
}

async function openLocked(init: OpenStateInit, fileSystem: FileSystem, lock: Lock): Promise<OpenedState> {
  const { directory, birth } = init
  const copies = await readCopies(fileSystem, directory, copyNames, decodeCopy)
  const newest = newestValid(copies, directory)
  if (newest === undefined) {
    const reason = await lossReason(fileSystem, directory, copies)
    if (reason === undefined) return create(init, fileSystem, lock, undefined)
    await setAside(fileSystem, directory, 'damaged')
    return create(init, fileSystem, lock, { kind: 'damaged', reason })
  }
  const { chain, repairs: chainRepairs } = await readChain(fileSystem, directory, newest.document.chain)
  const hasPlan = newest.document.values['plan'] !== undefined || chain.length > 0
  const decision = decideIdentity(newest.document.birth, birth, hasPlan)
  if (decision.kind === 're-key') {
    await setAside(fileSystem, directory, 'cloned')
    return create(init, fileSystem, lock, { kind: 'cloned', reason: decision.reason })
  }
  const repairs = copies.flatMap((copy, index) => repairOf(copyNames[index]!, copy, newest.sequence))
  const { document, sequence } = newest
  const store = new FileStore({ directory, fileSystem, lock, document, sequence, chain })
  if (decision.kind === 'keep' && decision.rewriteBirth) await store.adoptBirth(birth)
  else if (repairs.length > 0) await store.rewrite()
  return {
    store,
    seed: document.seed,
    created: false,
    loss: undefined,
    decision,
    repairs: [...repairs, ...chainRepairs],
  }
}

function newestValid(
  copies: readonly CopyState[],
  directory: string,
): Extract<CopyState, { kind: 'valid' }> | undefined {
  const intact = copies
    .filter((copy) => copy.kind === 'valid' || copy.kind === 'newer')
    .toSorted((a, b) => b.sequence - a.sequence)[0]
  if (intact?.kind !== 'newer') return intact
  throw new MusterError('ERR_STATE_FORMAT', { path: directory, found: intact.version, known: formatVersion })
}

/** Why a previous identity was lost; undefined at a first start. */
async function lossReason(
  fileSystem: FileSystem,
  directory: string,
  copies: readonly CopyState[],
): Promise<string | undefined> {
  const names = await fileSystem.list(directory)
  const damaged = copies.flatMap((copy, index) =>
    copy.kind === 'damaged' ? [`${copyNames[index]!}: ${copy.detail}`] : [],
  )
  if (damaged.length > 0) return `no intact copy of the state is left (${damaged.join('; ')})`
  const log = chainNames.find((name) => names.includes(name))
  if (log !== undefined) return `${copyNames.join(' and ')} are missing, but ${log} still exists`
  // After a crash between setting the state aside and making a new one, the loss must still be reported.
  const aside = names.filter((name) => asideName.test(name)).toSorted()
  return aside.length > 0 ? `the previous state was moved to ${aside.join(', ')}` : undefined
}

/** Reads the chain from an intact copy of its log, and rewrites the other copy if it is damaged. */
async function readChain(
  fileSystem: FileSystem,
  directory: string,
  mark: ChainMark,
): Promise<{ readonly chain: readonly Uint8Array[]; readonly repairs: readonly string[] }> {
  if (mark.records === 0) return { chain: [], repairs: [] }
  const copies = await readCopies(fileSystem, directory, chainNames, (file) => decodeLog(file, mark))
  const chain = copies.find((copy) => copy.kind === 'valid')?.records
  if (chain === undefined) {
    const problems = copies.map(
      (copy, index) => `${chainNames[index]!}: ${copy.kind === 'damaged' ? copy.detail : 'it is missing'}`,
    )
    throw new MusterError('ERR_STATE_DAMAGED', { path: directory, detail: problems.join('; ') })
  }
  const { bytes } = encodeRecords(emptyChain, chain)
  for (const [index, name] of chainNames.entries()) {
    if (copies[index]?.kind === 'valid') continue
    await fileSystem.writeSynced(join(directory, temporary(name)), bytes)
    await putInPlace(fileSystem, directory, name)
  }
  return { chain, repairs: copies.flatMap((copy, index) => repairOf(chainNames[index]!, copy)) }
}

/** @param newest sequence of the newest copy of a document */
function repairOf(
  name: string,
  copy: BadCopy | { readonly kind: 'valid' | 'newer'; readonly sequence?: number },
  newest = 0,
): readonly string[] {
  if (copy.kind === 'missing') return [`${name} was missing and has been restored`]
  if (copy.kind === 'damaged') return [`${name} was damaged (${copy.detail}) and has been restored`]
  const isOlder = copy.sequence !== undefined && copy.sequence < newest
  return isOlder ? [`${name} was older than the other copy and has been updated`] : []
}

async function create(
  init: OpenStateInit,
  fileSystem: FileSystem,
  lock: Lock,
  loss: OpenedState['loss'],
): Promise<OpenedState> {
  const { directory, birth } = init
  const seed = init.createSeed()
  const document: StateDocument = { seed, birth, chain: emptyChain, values: {} }
  const store = new FileStore({ directory, fileSystem, lock, document, sequence: 0, chain: [] })
  await store.rewrite()
  const decision: IdentityDecision = {
    kind: 'keep',
    rewriteBirth: false,
    reason: 'the identity was created on this machine',
  }
  return { store, seed, created: true, loss, decision, repairs: [] }
}
