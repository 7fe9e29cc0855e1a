// Proves that a machine starts no k3s if its configuration disables it or its k3s data cannot be reached. It says why
// instead of asking for a binary, and gives up nothing: a server's etcd member is as intact as the disk.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { k3sWhereAllowed } from '../../../src/components/without-k3s.ts'
import { decideK3s } from '../../../src/core/k3s/decide.ts'
import type { K3sObservation } from '../../../src/core/k3s/types.ts'
import type { Distribution } from '../../../src/core/ports.ts'
import { why } from '../../../src/core/status/why.ts'
import { Site } from '../planner/site.ts'
import { condition, inputOf as statusInputOf, k3s, running, statusOf } from '../status/support.ts'
import { blank, inputOf, member, planOf, recordOf, secrets } from './support.ts'

const machine = mkdtempSync(join(tmpdir(), 'muster-off-'))
const withoutDisk = join(machine, 'without-disk')
mkdirSync(join(withoutDisk, 'run/muster'), { recursive: true })
writeFileSync(join(withoutDisk, 'run/muster/persist-failed'), '')
afterAll(() => rmSync(machine, { recursive: true }))

/** What the agent of a machine sees of a k3s that looks like this. */
const seenOn = (root: string, enabled: boolean, seen: K3sObservation): Promise<K3sObservation> =>
  k3sWhereAllowed({ observe: () => Promise.resolve(seen) } as unknown as Distribution, {
    enabled,
    root,
  }).observe()

describe('a machine whose configuration wants no k3s', () => {
  const message = 'k3s is disabled in the configuration (muster.k3s.enabled)'

  it('starts nothing, and ends its own k3s but nobody else’s', async () => {
    const plan = planOf({ phase: 'granted' })
    const observation = await seenOn(machine, false, { ...blank, unit: 'running' })
    const halted = { phase: 'stopped', condition: { reason: 'K3sOff', message } }
    expect(decideK3s(inputOf({ plan, observation }))).toMatchObject({ ...halted, steps: [] })
    const own = decideK3s(inputOf({ plan, observation, record: recordOf(plan) }))
    expect(own).toMatchObject({ ...halted, steps: [{ kind: 'stop' }] })
  })

  it('waits for no binary', async () => {
    const site = new Site(3).born()
    site.settle()
    const observation = await seenOn(machine, false, { ...k3s, ready: false, unit: 'absent' })
    const input = statusInputOf(site, { k3s: observation })
    expect(condition(input, 'K3sInstalled')).toMatchObject({ status: 'false', message: `${message}.` })
    expect(statusOf(input).waiting).toEqual([])
  })
})

describe('a server whose persistent partition could not be mounted', () => {
  const plan = planOf({ phase: 'active' })
  const record = recordOf(plan, { role: 'server', memberId: 'a1', stated: true, secrets })
  const lists = [{ from: 'n2', generation: 1, members: ['n1', 'n2', 'n3'].map((node) => member(node)) }]

  it('does not say that its data are lost, and remains what it was', async () => {
    const decisionOn = async (root: string): Promise<ReturnType<typeof decideK3s>> =>
      decideK3s(inputOf({ plan, record, lists, observation: await seenOn(root, true, blank) }))
    expect((await decisionOn(machine)).say.lost).toEqual({ generation: 1, memberId: 'a1' })
    expect(await decisionOn(withoutDisk)).toMatchObject({
      record,
      steps: [],
      say: {},
      phase: 'stopped',
      condition: { reason: 'DataUnreachable' },
    })
  })

  it('says what is wrong, and what mends it', async () => {
    const site = running(3)
    const observation = await seenOn(withoutDisk, true, { ...k3s, ready: false, unit: 'absent' })
    const status = statusOf(statusInputOf(site, { k3s: observation }))
    expect(status.waiting).toEqual([])
    expect(why(status, 0)).toEqual([
      expect.stringMatching(
        /^K3sReady: \/persist could not be mounted.*muster-persistent.*`xfs_repair`.*`e2fsck -y`/,
      ),
    ])
  })
})
