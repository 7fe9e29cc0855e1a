// Proves with real agents that clusters form and hold on the LANs that differ from the usual one.
import { describe } from 'vitest'
import { dualStack } from './networks/dual-stack.ts'
import { networkIds } from './networks/network-id.ts'
import { longOutage } from './networks/outage.ts'
import { ownCni } from './networks/own-cni.ts'
import { ring } from './networks/ring.ts'
import { spanningTree } from './networks/spanning-tree.ts'

describe('a cluster with both families', () => {
  dualStack()
})
describe('a cluster with another CNI', () => {
  ownCni()
})
describe('a ring of direct cables', () => {
  ring()
})
describe('a switch with spanning tree', () => {
  spanningTree()
})
describe('a LAN with two clusters', () => {
  networkIds()
})
describe('a long outage', () => {
  longOutage()
})
