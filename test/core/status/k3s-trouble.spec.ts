// Proves that `why` tells what keeps k3s from being ready, in its own words.
import { expect, it } from 'vitest'
import { why } from '../../../src/core/status/why.ts'
import { inputOf, k3s, running, statusOf } from './support.ts'

it('tells what k3s said before it ended, and what to do where that is known', () => {
  const linesOf = (change: Partial<typeof k3s>): string =>
    why(statusOf(inputOf(running(), { k3s: { ...k3s, ready: false, ...change } })), 0).join('\n')
  const detail = 'kubelet exited: no cgroups (26 starts so far)'
  expect(linesOf({ unit: 'starting', crashLooping: true, detail })).toContain(
    `keeps exiting before it is ready: ${detail}.`,
  )
  const trouble = { reason: 'NameTaken', message: 'The name is taken', hint: 'Delete the Node.' }
  expect(linesOf({ trouble })).toContain('K3sReady: The name is taken. Delete the Node.')
})

it('names files that mislead a k3s, also where it is ready and only its next start would fail', () => {
  const conflicts = {
    server: '`disable-etcd` in /etc/rancher/k3s/config.yaml: k3s would not take part in etcd',
  }
  const readyIn = (change: Partial<typeof k3s>): string | undefined =>
    statusOf(inputOf(running(), { k3s: { ...k3s, conflicts, ...change } })).conditions.find(
      ({ type }) => type === 'K3sReady',
    )?.message
  expect(readyIn({})).toContain(`is ready, but would fail to restart with ${conflicts.server}`)
  expect(readyIn({ ready: false })).toBe(`k3s cannot run with ${conflicts.server}.`)
  // It was not started with them, and may get another role.
  expect(readyIn({ ready: false, unit: 'absent' })).not.toContain('disable-etcd')
})
