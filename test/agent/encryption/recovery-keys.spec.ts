// Proves that recovery keys get to the nodes that must hold them, follow the operator keys, and cannot be forged or rolled back.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createCrypto } from '../../../src/adapters/crypto.ts'
import { generateSeed, identityFromSeed } from '../../../src/adapters/crypto/identity.ts'
import { diskEncrypted } from '../../../src/agent/features/encryption/condition.ts'
import { RecordStore, signRecord } from '../../../src/agent/features/encryption/record-store.ts'
import { RecoveryKeys } from '../../../src/agent/features/encryption/recovery-keys.ts'
import { encodeCanonical } from '../../../src/core/model/codec.ts'
import type { Crypto } from '../../../src/core/model/crypto.ts'
import type { ClusterPlan } from '../../../src/core/model/plan.ts'
import type { MachineProtection } from '../../../src/core/model/protection.ts'
import type { SiteResponder } from '../../../src/core/model/site-ports.ts'
import { realTime } from '../../../src/system/time.ts'

interface TestNode {
  readonly id: string
  readonly crypto: Crypto
  readonly store: RecordStore
  readonly keys: RecoveryKeys
  readonly respond: SiteResponder
  /** The operator keys for which its screen has codes. */
  readonly shown: string[]
}

const [alice, bob] = ['a'.repeat(64), 'b'.repeat(64)]
let directory = ''
let online: TestNode[] = []
let servers: TestNode[] = []
let members: TestNode[] = []
let operatorKey = alice
let requests = 0
let now = 0

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'muster-records-'))
  ;[online, servers, members, operatorKey, requests] = [[], [], [], alice, 0]
})
afterEach(() => rmSync(directory, { recursive: true }))

function plan(): ClusterPlan {
  const assignments = members.map((node, index) => ({
    nodeId: node.id,
    name: `n${index}`,
    role: servers.includes(node) ? 'control-plane' : 'worker',
  }))
  return { header: { voters: [] }, body: { operatorKey, assignments, retired: [] } } as unknown as ClusterPlan
}

async function addNode(isEncrypted: boolean): Promise<TestNode> {
  const identity = identityFromSeed(generateSeed())
  const [id, crypto, shown] = [identity.nodeId, createCrypto({ identity }), [] as string[]]
  const store = await RecordStore.open(join(directory, id))
  let respond: SiteResponder
  const keys = new RecoveryKeys({
    time: realTime,
    ...{ self: id, store, crypto, plan, now: () => now },
    connected: () => online.flatMap((node) => (node.id === id ? [] : node.id)),
    own: isEncrypted
      ? {
          seal: async (operators) => operators.map((operator) => ({ operator, code: 'A'.repeat(103) })),
          show: async (_, codes) =>
            void shown.splice(0, shown.length, ...codes.map(({ operator }) => operator)),
        }
      : undefined,
    port: {
      serve: (responder) => void (respond = responder),
      request: async (peer, request) => {
        requests++
        const response = online.find((node) => node.id === peer)!.respond(request, id)
        return (await response.catch(() => undefined)) ?? 'silent'
      },
    },
  })
  const node = { id, crypto, store, keys, respond: respond!, shown }
  online.push(node)
  members.push(node)
  return node
}

async function settle(): Promise<void> {
  for (let round = 0; round < 3; round++) for (const { keys } of online) await keys.tick()
}

const operatorsAt = async (asked: TestNode, of: TestNode): Promise<unknown> =>
  (await asked.keys.find(of.id))?.codes.map(({ operator }) => operator)

it('sends nothing in a site without encrypted disks, or once the keys are kept', async () => {
  servers = [await addNode(false), await addNode(false)]
  await settle()
  expect(requests).toBe(0)
  await addNode(true)
  await settle()
  requests = 0
  await settle()
  expect(requests).toBe(0)
})

it('is kept by the servers and three others, found from any node, and handed to a later server', async () => {
  const locked = await addNode(true)
  for (let count = 0; count < 8; count++) await addNode(false)
  servers = members.slice(7)
  await settle()
  expect(locked.keys.copies).toBe(5)
  online = online.slice(1)
  const [far, later] = [members[5]!, members[6]!]
  expect([far.store.all, await operatorsAt(far, locked)]).toEqual([[], [alice]])
  servers = [later]
  await settle()
  expect((await RecordStore.open(join(directory, later.id))).all).toEqual(locked.store.all)
})

it('follows the operator keys, and is not rolled back by a holder that was away', async () => {
  const [node, server, away] = [await addNode(true), await addNode(false), await addNode(false)]
  await settle()
  online = [node, server]
  operatorKey = bob
  await settle()
  expect([node.shown, node.keys.copies]).toEqual([[bob], 1])
  online = [away, server]
  expect(await operatorsAt(away, node)).toEqual([bob])
  await settle()
  expect([away.store.all, server.store.all]).toEqual([node.store.all, node.store.all])
})

it('takes no record that another node has signed, and none of a node outside the plan', async () => {
  const [victim, server, liar, outsider] = [
    await addNode(true),
    await addNode(false),
    await addNode(false),
    await addNode(true),
  ]
  members.pop()
  await settle()
  const forged = signRecord({ nodeId: victim.id, serial: 2 ** 50, codes: [] }, liar.crypto)
  const stray = signRecord({ nodeId: outsider.id, serial: 1, codes: [] }, outsider.crypto)
  await server.respond(encodeCanonical({ records: [forged, stray], wanted: [] }), liar.id)
  await liar.store.add([forged], new Set([victim.id]))
  expect([server.store.all, await operatorsAt(server, victim)]).toEqual([victim.store.all, [alice]])
})

it('counts a copy only when it is on the disk of the peer, and retries', async () => {
  const [node, server] = [await addNode(true), await addNode(false)]
  const add = server.store.add.bind(server.store)
  server.store.add = () => Promise.reject(new Error('no space left'))
  await settle()
  expect(node.keys.copies).toBe(0)
  server.store.add = add
  now += 60_000
  await settle()
  expect(node.keys.copies).toBe(1)
})

describe('the condition', () => {
  const sealed: MachineProtection = {
    ...{ secureBoot: 'on', trustsReplacedKey: false, hasTpm: true },
    ...{ isEncrypted: true, unlockedBy: 'tpm', sealFault: '' },
  }
  const plain: MachineProtection = { ...sealed, secureBoot: 'off', isEncrypted: false, unlockedBy: '' }
  const usual = { protection: sealed, isWanted: true, copies: 2, keepFault: '' }

  it.each([
    [{}, 'true Sealed: Secure Boot on, TPM 2.0, encrypted. The recovery key is on 2 other nodes.'],
    [{ copies: 0 }, 'a locked machine shows a code'],
    [{ keepFault: 'It cannot.' }, 'false RecoveryKeyNotKept'],
    [{ protection: { ...sealed, sealFault: 'Secure Boot is off' } }, 'false NotSealed'],
    [{ protection: plain }, 'false NotEncrypted'],
    [
      { protection: plain, isWanted: false },
      'unknown NotRequested: Secure Boot off, TPM 2.0, not encrypted.',
    ],
  ])('with %j', (change, text) => {
    const { status, reason, message } = diskEncrypted({ ...usual, ...change })
    expect(`${status} ${reason}: ${message}`).toContain(text)
  })
})
