// Proves that an order that one machine accepted while it was cut off outlives its restart, and is then carried out once.
import { expect, it } from 'vitest'
import type { SpecStatement } from '../../../src/core/model/statement.ts'
import { networkId, VirtualCluster, virtualCrypto } from '../../support/virtual-cluster.ts'

it('an order that nobody else has heard survives a power cut of the machine that accepted it', () => {
  const operatorKey = 'f0'.repeat(32)
  const cluster = new VirtualCluster({ count: 3, operatorKey })
  expect(cluster.run(120_000, () => cluster.isActive())).toBe(true)
  const { header, body } = cluster.view(0).chain.newest!.plan
  const { epoch, clusterId } = header
  const spec = { ...body.spec, k3s: { ...body.spec.k3s, disable: ['traefik'] } }
  const statement: SpecStatement = { kind: 'spec', networkId, epoch, clusterId, serial: 1, spec }
  const signature = virtualCrypto(operatorKey).sign('muster/order/1', statement)
  const signed = { statement, signer: operatorKey, signature }

  cluster.cut((a, b) => a === 0 || b === 0)
  cluster.tell(0, { kind: 'request', requestId: 1, request: { kind: 'order', signed } })
  cluster.run(1_000)
  cluster.kill(0)
  cluster.start(0)
  cluster.cut(() => false)
  const serials = (): number[] =>
    cluster.views().map(({ chain }) => chain.newest?.plan.body.operatorSerial ?? -1)
  expect(cluster.run(60_000, () => serials().every((serial) => serial === 1))).toBe(true)

  // Once it is done, a restart brings nothing back.
  const { generation } = cluster.view(0).chain.newest!.plan.header
  cluster.kill(0)
  cluster.start(0)
  expect(cluster.view(0).statements.filter(({ signer }) => signer === operatorKey)).toEqual([])
  cluster.run(10_000)
  expect(cluster.view(0).chain.newest!.plan.header.generation).toBe(generation)
})
