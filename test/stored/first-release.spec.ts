// Proves that what muster 0.1.0 stored opens whole: the state of a server, and what its installer remembers.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { openState } from '../../src/adapters/store/open-state.ts'
import { registerCodec } from '../../src/core/consensus/register.ts'
import { k3sRecordCodec } from '../../src/core/k3s/record.ts'
import { parseReceipt } from '../../src/os/model/receipt.ts'
import { parseRecords } from '../../src/os/model/records.ts'
import { decodeTree } from '../../src/core/model/codec.ts'
import { levelOf } from '../../src/core/model/level.ts'
import { certifiedHeaderCodec, certifiedPlanCodec } from '../../src/core/model/wire.ts'
import { judge } from '../../src/core/planner/judge.ts'
import { planHash } from '../../src/core/model/plan-hash.ts'
import { virtualCrypto } from '../support/virtual-cluster.ts'
import { copyOf } from './stored.ts'

const released = copyOf('0.1.0')

it('opens the state of a node with its key, its votes, its k3s and every plan', async () => {
  const birth = { machineId: 'm', productUuid: 'board', macs: ['02:00:00:00:00:01'], diskSerial: 'disk' }
  const opened = await openState({
    directory: join(released, 'state'),
    birth,
    createSeed: () => {
      throw new Error('a new identity was made')
    },
  })
  expect(opened).toMatchObject({ created: false, loss: undefined, repairs: [], decision: { kind: 'keep' } })
  expect([...opened.seed]).toEqual(Array.from({ length: 32 }, () => 7))
  const { values, chain } = await opened.store.load()
  await opened.store.close()

  const headers = chain.map((link) => decodeTree(certifiedHeaderCodec, link).header)
  expect(headers.map(({ generation }) => generation)).toEqual([0, 1, 2, 3, 4, 5])
  expect(headers.map(({ openChange }) => openChange?.kind)).toEqual([
    undefined,
    undefined,
    undefined,
    'remove',
    'add',
    undefined,
  ])
  const { plan } = decodeTree(certifiedPlanCodec, values.plan)
  expect(plan.header).toEqual(headers.at(-1))
  expect(levelOf(plan.header)).toBe(1)
  const crypto = virtualCrypto('')
  expect(planHash(headers[4]!, crypto)).toBe(plan.header.parentHash)
  expect(judge(undefined, '', plan, crypto)).toMatchObject({ ok: false, reason: 'NotACharter' })
  expect(decodeTree(registerCodec, values.register)).toMatchObject({ generation: 6 })
  expect(decodeTree(k3sRecordCodec, values.k3s)).toMatchObject({ clusterId: plan.header.clusterId })
})

it('reads what an installer remembers of the machine and its images', () => {
  const textOf = (name: string): string => readFileSync(join(released, name), 'utf8')
  expect(parseReceipt(textOf('install.json'))).toMatchObject({ version: '0.1.0', epoch: 3, diskId: 'disk-1' })
  expect(parseRecords(textOf('images.json'))).toMatchObject({
    highestEpoch: 3,
    blessed: ['a'.repeat(64), 'b'.repeat(64)],
    rejected: [{ version: '0.1.0-2' }],
    trial: { version: '0.1.0-3' },
    baseline: { peers: 3 },
  })
})
