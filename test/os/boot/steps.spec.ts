// Proves on which machines a step runs.
import { expect, it } from 'vitest'
import type { MachineFacts } from '../../../src/os/boot/machine.ts'
import { skipReason } from '../../../src/os/boot/steps.ts'

const facts: MachineFacts = {
  mode: 'installed',
  imageId: '',
  uuid: '',
  imageVersion: '',
  osIds: ['muster', 'debian'],
  osVersion: '1',
  arch: 'amd64',
  hostname: 'rack-a-10',
  machineId: '0123456789abcdef0123456789abcdef',
}

it.each([
  ['rack-a-10', true],
  ['^rack-(a|b)-', true],
  ['rack-a-1', true],
  ['^rack-a-1$', false],
  [facts.machineId, true],
  // A machine id holds every short pattern of its digits.
  ['abc', false],
  ['(', false],
])('`node: %s`', (node, runs) => {
  const reason = skipReason({ node }, { facts, exists: () => false })
  expect(reason === undefined).toBe(runs)
})

it.each([
  ['Ubuntu.*|Debian.*', true],
  ['(?i)DEBIAN', true],
  ['fedora', false],
])('`only_os: %s`', (only_os, runs) => {
  expect(skipReason({ only_os }, { facts, exists: () => false }) === undefined).toBe(runs)
})
