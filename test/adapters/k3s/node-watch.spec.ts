// Proves what is thought of a machine while the API comes and goes, with a made-up API.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { KubeAnswer } from '../../../src/adapters/k3s/kube-api.ts'
import { layoutUnder } from '../../../src/adapters/k3s/layout.ts'
import { NodeWatch } from '../../../src/adapters/k3s/node-watch.ts'
import { selfSigned } from '../../../src/adapters/k3s/self-signed.ts'

const wallClock = new Date('2026-08-03T10:00:00Z')
let root = ''
let watch: NodeWatch
let answer: KubeAnswer | undefined
let asked: string[] = []

const ready = {
  spec: { renewTime: wallClock.toISOString() },
  status: { conditions: [{ type: 'Ready', status: 'True' }] },
}
const observeAt = (seconds: number, pid = 100): ReturnType<NodeWatch['observe']> =>
  watch.observe('agent', pid, wallClock, seconds * 1_000)

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'muster-node-'))
  const layout = layoutUnder(root)
  mkdirSync(layout.agent, { recursive: true })
  const { certificate } = await selfSigned('system:node:h4', wallClock)
  writeFileSync(join(layout.agent, 'client-kubelet.crt'), certificate)
  asked = []
  const ask = async (_: string, { path }: { readonly path: string }): Promise<KubeAnswer | undefined> => {
    asked.push(path)
    return answer
  }
  watch = new NodeWatch(layout, { ask })
  answer = { status: 200, body: ready }
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

it('asks for the node by the name that the servers certified, and before that for nothing', async () => {
  expect((await observeAt(0)).isReady).toBe(true)
  expect(asked[0]).toMatch(/^\/api\/v1\/nodes\/h4/)
  rmSync(join(layoutUnder(root).agent, 'client-kubelet.crt'))
  asked = []
  expect(await observeAt(1)).toMatchObject({
    isReady: false,
    blocker: 'no server has accepted this node yet',
  })
  expect(asked).toEqual([])
})

it.each([undefined, { status: 503, body: undefined }])(
  'a ready machine stays ready during a short outage of the API, and not longer: %j',
  async (outage) => {
    await observeAt(0)
    answer = outage
    expect((await observeAt(29)).isReady).toBe(true)
    expect(await observeAt(30)).toMatchObject({ isReady: false, blocker: 'no API server is responding' })
    answer = { status: 200, body: ready }
    expect((await observeAt(31)).isReady).toBe(true)
  },
)

it('what was known of an earlier run of k3s does not help the next one', async () => {
  await observeAt(0)
  answer = undefined
  expect((await observeAt(1, 101)).isReady).toBe(false)
})

it('what the API says counts at once', async () => {
  answer = { status: 404, body: {} }
  expect(await observeAt(0)).toMatchObject({ isReady: false, blocker: 'its Node is not registered' })
  answer = { status: 401, body: {} }
  expect((await observeAt(2)).blocker).toContain('rejects its certificate (401)')
})

it('says how a machine comes back whose Node was deleted under a running kubelet', async () => {
  await observeAt(0)
  answer = { status: 404, body: {} }
  expect((await observeAt(1)).blocker).toContain('was deleted; restart k3s')
  expect((await observeAt(2, 101)).blocker).toBe('its Node is not registered')
})
