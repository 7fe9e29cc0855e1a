// Proves when the agent's loop continues and when it must not. It waits if the disk is full and repeats a failed look
// at k3s. It ends if the disk's content is unknown, or if its key belongs to another machine, after it has put the
// state aside. Also proves that the overlay learns of changed links.
import { describe, expect, it } from 'vitest'
import { Agent } from '../../src/agent/agent.ts'
import type { AgentComponents } from '../../src/agent/agent.ts'
import type { K3sSteps } from '../../src/agent/local-k3s.ts'
import type { Effect } from '../../src/core/effect.ts'
import type { Input } from '../../src/core/input.ts'
import { hex } from '../../src/core/model/bytes.ts'
import type { AccessList, MachineSystem, NetworkEvent } from '../../src/core/ports.ts'
import { MusterError } from '../../src/errors/index.ts'
import { realTime } from '../../src/system/time.ts'
import { runControllers } from '../support/controllers.ts'

interface World {
  readonly agent: Agent
  readonly start: () => Promise<unknown>
  /** What was done, in order. */
  readonly done: string[]
  readonly inputs: Input[]
  /** Lets the core ask for these at its next input. */
  ask(...effects: Effect[]): void
  /** Lets a message arrive. */
  hear(): void
}

const persist: Effect = { kind: 'persist', writes: [{ op: 'put', key: 'seen', value: { ids: [] } }] }
const machineChanged: NetworkEvent = {
  kind: 'machine-changed',
  endpoints: [],
  localNetworks: [],
  linkUp: true,
}
const send: Effect = { kind: 'send', to: 'peer', message: { kind: 'nack', nonce: 1 } }

interface Failures {
  readonly persist?: () => Error | undefined
  readonly keep?: () => Error | undefined
  readonly observe?: () => Promise<object>
}

function world(failures: Failures = {}): World {
  const done: string[] = []
  const inputs: Input[] = []
  let effects: Effect[] = []
  let hear = (): void => undefined
  const act = (name: string, failure?: () => Error | undefined) => async (): Promise<void> => {
    const error = failure?.()
    if (error !== undefined) throw error
    done.push(name)
  }
  const components = {
    time: realTime,
    node: {
      handle: (input: Input) => inputs.push(input),
      glance: () => ({ chain: {} }),
      drain: () => effects.splice(0),
      nextDeadline: () => Number.POSITIVE_INFINITY,
    },
    store: { persist: act('persist', failures.persist) },
    identity: { keep: act('keep', failures.keep), abandon: act('abandon') },
    network: {
      start: async (onEvent: (event: NetworkEvent) => void) => {
        onEvent(machineChanged)
        hear = () => onEvent({ kind: 'message', from: 'peer', message: { kind: 'nack', nonce: 2 } })
      },
      stop: act('stop'),
      send: () => done.push('send'),
      setDoor: ({ banned }: AccessList) => done.push(`banned: ${banned.join()}`),
      setSecrets: (secrets: readonly Uint8Array[]) => done.push(`secrets: ${secrets.map(hex).join()}`),
    },
    overlay: {
      stop: act('overlay stop'),
      state: () => ({ up: false }),
      linksChanged: () => done.push('links changed'),
    },
    distribution: {
      run: (step: { kind: string }) => {
        done.push(step.kind)
        return Promise.resolve({ kind: 'done', step: step.kind })
      },
      observe: failures.observe ?? (() => new Promise(() => undefined)),
    },
    system: { watch: () => undefined },
    logger: { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined },
  } as unknown as AgentComponents & { distribution: K3sSteps; system: MachineSystem }
  const agent = new Agent(components)
  const ask = (...more: Effect[]): void => {
    effects = [...effects, ...more]
    void agent.request({ kind: 'leave', cancel: true })
  }
  const start = async () => runControllers(await agent.start(components.distribution, components.system))
  return { agent, start, done, inputs, ask, hear: () => hear() }
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5))
}

it('tells the network who may come in, after the disk', async () => {
  const { agent, start, done, ask } = world()
  await start()
  ask(
    persist,
    { kind: 'door', door: { banned: ['thief'], members: [] } },
    { kind: 'secrets', secrets: ['0a0b', '0c'] },
  )
  await until(() => done.some((what) => what.startsWith('secrets')))
  expect(done.slice(-3)).toEqual(['persist', 'banned: thief', 'secrets: 0a0b,0c'])
  await agent.stop()
})

describe('a disk that fails', () => {
  it('is waited for when it is full: nothing is said before it is written', async () => {
    let full = true
    const { agent, start, done, inputs, ask, hear } = world({
      persist: () => (full ? new MusterError('ERR_STATE_FULL', { path: '/x' }) : undefined),
    })
    await start()
    ask(persist, send)
    await until(() => agent.storeFailure !== undefined)
    expect(agent.storeFailure).toMatch(/^ERR_STATE_FULL/)
    expect(done).not.toContain('send')
    // A watchdog sees that it lives: killed, it would not come up again while the disk is full.
    const { heartbeats } = agent
    await until(() => agent.heartbeats > heartbeats)
    // Whoever asks is told, and surprised by nothing later.
    const leave = { kind: 'leave', cancel: false } as const
    expect(await agent.request(leave)).toMatchObject({ accepted: false, reason: 'CannotWrite' })
    // Messages that nobody can take would fill the memory.
    hear()
    full = false
    await until(() => done.includes('send'))
    hear()
    await until(() => inputs.some(({ kind }) => kind === 'message'))
    expect(inputs.filter(({ kind }) => kind === 'message')).toHaveLength(1)
    expect(done.filter((what) => what === 'persist' || what === 'send')).toEqual(['persist', 'send'])
    expect(agent.storeFailure).toBeUndefined()
    void agent.request(leave, () => false)
    await agent.stop()
    expect(inputs).not.toContainEqual(expect.objectContaining({ request: leave }))
  })

  it('is no reason to be silent when it is full and nobody waits for what is written', async () => {
    let error: Error | undefined = new MusterError('ERR_STATE_FULL', { path: '/x' })
    const { agent, start, done, ask } = world({ persist: () => error })
    await start()
    ask({ ...persist, optional: true }, send)
    await until(() => done.includes('send'))
    expect(agent.storeFailure).toBeUndefined()
    expect(done).not.toContain('persist')

    // Another machine can take the place of one whose disk is broken only if that one is silent.
    error = new MusterError('ERR_STATE_UNREADABLE', { path: '/x', detail: 'EIO' })
    ask({ ...persist, optional: true }, send)
    await until(() => agent.storeFailure !== undefined)
    expect(done.filter((what) => what === 'send')).toHaveLength(1)
    error = undefined
    await until(() => done.filter((what) => what === 'send').length === 2)
    await agent.stop()
  })

  it('ends the agent when nobody knows what it holds now: no word, no second try', async () => {
    let tries = 0
    const { agent, start, done, ask } = world({
      persist: () => {
        tries += 1
        return new MusterError('ERR_STATE_UNSURE', { path: '/x', detail: 'EIO' })
      },
    })
    await start()
    ask(persist, send)
    expect(await agent.failure).toMatchObject({ code: 'ERR_STATE_UNSURE' })
    ask(persist, send)
    await agent.stop()
    expect(tries).toBe(1)
    expect(done).not.toContain('send')
  })
})

describe('a change of the links', () => {
  it('is told to the overlay and to the core', async () => {
    const { agent, start, done, inputs } = world()
    await start()
    expect(done).toEqual(['links changed'])
    await until(() => inputs.includes(machineChanged))
    await agent.stop()
  })
})

describe('a look at k3s that fails', () => {
  it('is made again', async () => {
    let looks = 0
    const { agent, start, inputs } = world({
      observe: () => {
        looks += 1
        return looks === 1 ? Promise.reject(new Error('half a file')) : Promise.resolve({ ready: true })
      },
    })
    await start()
    await until(() => inputs.some(({ kind }) => kind === 'k3s-observed'))
    await agent.stop()
  })
})

describe('the end of a quarantine', () => {
  it('writes the machine of now down before the core goes on with the key', async () => {
    const { agent, start, done, inputs, ask } = world()
    await start()
    ask({ kind: 'identity', verdict: 'keep', reason: 'the voters heard nothing' })
    await until(() => inputs.some(({ kind }) => kind === 'identity-kept'))
    expect(done).toContain('keep')
    await agent.stop()
  })

  it('stops k3s, puts the state aside and ends the agent when the key is another machine\u2019s', async () => {
    const { agent, start, done, ask } = world()
    await start()
    ask({ kind: 'identity', verdict: 're-key', reason: 'the original is alive' })
    expect(await agent.failure).toMatchObject({
      code: 'ERR_IDENTITY_CLONED',
      message: 'This machine uses the identity key of another machine: the original is alive.',
    })
    expect(done.filter((what) => what === 'stop' || what === 'abandon')).toEqual(['stop', 'abandon'])
    await agent.stop()
  })
})
