// Proves what the Rollout object says when several things are wrong at once, and what a node does while it cannot read it.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { RolloutApi } from '../../../simulations/sequences/site/rollout-api.ts'
import { type Choice, choiceOf } from '../../../src/agent/features/rollout-object/choice.ts'
import { type StatusInput, statusOf } from '../../../src/agent/features/rollout-object/status.ts'
import { RolloutWatch } from '../../../src/agent/features/rollout-object/watch.ts'
import type { RolloutResource } from '../../../src/api/resources.ts'
import type { RolloutStatus } from '../../../src/components/kubernetes.ts'
import { rolloutOf, writeSystem } from '../../../src/core/model/rollout.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { machine, release } from '../../cli/fake-site.ts'
import { contextWith } from '../../support/controllers.ts'
import { VirtualTime } from '../../support/virtual-time.ts'

const channel = { reference: 'oci:a.example/os', key: '', intervalSeconds: 30, after: '', isDelegated: true }

describe('the status', () => {
  const shown = (rollout: Partial<RolloutResource>, more: Partial<StatusInput> = {}) =>
    statusOf({
      object: { metadata: { generation: 2 } },
      asked: { spec: {} },
      rollout: {
        ...rolloutOf({}),
        applied: 0,
        channel,
        image: release,
        items: [],
        ...rollout,
      } as RolloutResource,
      config: null,
      now: 'noon',
      silentMs: () => Infinity,
      scrub: String,
      ...more,
    })

  it.each([
    ['Halted', 'RequestStale', 'Halted'],
    ['Done', 'RequestStale', 'RequestStale'],
    ['Halted', 'Pending', 'Pending'],
  ])('of a rollout that is %s, with a Secret that is %s, is %s', (reason, secret, wanted) => {
    const { conditions } = shown({ reason }, { config: { reason: secret, message: '' } })
    expect(conditions).toMatchObject([{ reason: wanted }, { reason: wanted }])
  })

  it.each([
    ['Done', 2, 'Healthy'],
    ['Done', 3, 'Progressing'],
    ['Restarting', 2, 'Progressing'],
    ['Halted', 2, 'Degraded'],
  ])(
    "of a rollout that is %s, at generation %i, is %s by the guide's check for Argo CD",
    (reason, generation, wanted) => {
      const guide = readFileSync(new URL('../../../docs/guides/gitops.md', import.meta.url), 'utf8')
      const script = /muster\.internal_Rollout: \|\n([^`]*)/.exec(guide)![1]
      const status = shown({ reason, state: reason === 'Done' ? 'done' : 'going' })
      const table = JSON.stringify({ metadata: { generation }, status })
        .replaceAll('[', '{')
        .replaceAll(']', '}')
        .replaceAll(/"(\w+)":/g, '$1=')
      const { lauxlib, lua, lualib, to_luastring: bytes } = createRequire(import.meta.url)('fengari')
      const state = lauxlib.luaL_newstate()
      lualib.luaL_openlibs(state)
      lauxlib.luaL_dostring(state, bytes(`obj = ${table}; return (function() ${script} end)().status`))
      expect(lua.lua_tojsstring(state, -1)).toBe(wanted)
    },
  )

  describe('of a rollout that only a silent node lacks', () => {
    const rollout = { state: 'done', reason: 'Done', items: [{ ...machine('h2'), progress: 'off' }] } as const
    const after = (seconds: number, status?: RolloutStatus) =>
      shown(rollout, {
        silentMs: () => seconds * 1_000,
        object: { metadata: { generation: 2 }, ...(status && { status }) },
      })

    it('is ready only after five minutes, because the node may be busy writing the image', () => {
      const waiting = { reason: 'NodeSilent', message: 'Waiting up to 5 minutes for h2 to answer.' }
      expect(after(299).conditions).toMatchObject([
        { type: 'Ready', status: 'Unknown', ...waiting },
        { type: 'Reconciling', status: 'True', ...waiting },
      ])
      expect(after(300, after(299)).conditions).toMatchObject([{ type: 'Ready', status: 'True' }])
    })

    it('stays ready on a server that has just started, unless the target has changed', () => {
      const ready = after(300)
      expect(after(0, ready)).toEqual(ready)
      for (const earlier of [{ version: '0.0.1' }, { configuration: '0.0.1' }])
        expect(after(0, { ...ready, ...earlier }).conditions?.[0]?.reason).toBe('NodeSilent')
    })
  })

  it('pins a tag only once its image is accepted', () => {
    const asked = { spec: { image: 'a.example/os:2' } }
    const found = { of: (choiceOf(asked, channel) as Choice).id, digest: 'sha256:2', imageId: '2' }
    const pinned = (reason: string) =>
      shown({ poller: { name: 'h1', message: '', choice: { ...found, reason } } }, { asked }).resolved?.digest
    expect(['VersionSkew', 'Accepted'].map(pinned)).toEqual([undefined, 'sha256:2'])
  })

  it('does not change with the output of a check that keeps failing', () => {
    expect(shown({ reason: 'CheckFails', message: 'lag 4 s' })).toEqual(
      shown({ reason: 'CheckFails', message: 'lag 5 s' }),
    )
  })
})

it('a node without the API stops polling for the others, and keeps its hold over a reboot', async () => {
  using root = scratchDirectory(join(tmpdir(), 'muster-holds-'))
  const [rollouts, time, { nodeId, system }] = [new RolloutApi(), new VirtualTime(), machine('h1')]
  const body = { assignments: [{ nodeId, name: 'h1' }], rollout: { ...rolloutOf({}), channel } }
  const members = [{ liveness: 'alive', record: { nodeId, specKeys: { image: writeSystem(system!) } } }]
  const context = contextWith({
    root: root.path,
    time,
    config: { stateDirectory: '', k3s: { enabled: true } },
    kubernetes: { rollouts },
    glance: () => ({ chain: { newest: { plan: { body } } }, membership: { self: nodeId, members } }),
  })
  rollouts.apply({})
  rollouts.holds.set('h1', 'stocktaking')
  await (await RolloutWatch.open(context)).reconcile()

  const watch = await RolloutWatch.open(context)
  const cutOff: boolean[] = []
  for (const isDown of [true, true, true, false]) {
    rollouts.isDown = isDown
    await watch.reconcile()
    expect(watch.hold()).toContain('stocktaking')
    cutOff.push(watch.isCutOff)
    await time.pass(20_000)
  }
  expect(cutOff).toEqual([false, false, true, false])
})
