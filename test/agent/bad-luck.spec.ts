// Proves that an agent that cannot start reports one coded error with a hint, exits with the matching exit code, and
// changes nothing: real processes.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { readFacts } from '../../src/adapters/facts.ts'
import { openState } from '../../src/adapters/store/open-state.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { tokenPrimitives } from '../../src/components/index.ts'
import { deriveKeys } from '../../src/core/token/key-schedule.ts'
import { parseToken } from '../../src/core/token/text.ts'
import { certifiedCharter } from '../core/consensus/decisions.ts'
import { bundled } from '../support/bundled.ts'
import { timeFactor } from '../support/time-factor.ts'

const main = bundled(join(import.meta.dirname, '../../src/cli/main.ts'))
const directory = mkdtempSync(join(tmpdir(), 'muster-bad-luck-'))
const { token } = newNetwork({ name: 'site' })
const mistyped = `${token.slice(0, 30)}${token[30] === 'a' ? 'b' : 'a'}${token.slice(31)}`

afterAll(() => rmSync(directory, { recursive: true, force: true }))

interface Ended {
  readonly code: number
  readonly stderr: string
  readonly root: string
}

/** Starts an agent with this configuration, and waits until it has given up. */
async function start(
  name: string,
  config: string,
  prepare?: (root: string) => void | Promise<void>,
): Promise<Ended> {
  const root = join(directory, name)
  const file = join(directory, `${name}.yaml`)
  mkdirSync(root, { recursive: true })
  writeFileSync(file, `#cloud-config\n${config}\n`)
  await prepare?.(root)
  const words = [main, 'agent', '--root', root, '--config', file, '--services', 'process']
  return new Promise((resolve) => {
    execFile(process.execPath, words, { timeout: 60_000 * timeFactor }, (error, _, stderr) => {
      resolve({ code: typeof error?.code === 'number' ? error.code : error === null ? 0 : -1, stderr, root })
    })
  })
}

/** Leaves the state of a machine whose cluster was founded in this network; nobody signed its charter. */
async function chartered(root: string, networkId: string): Promise<void> {
  const { birth } = readFacts({ root, excludedLinks: ['muster0'], statePath: root })
  const directory = join(root, 'var/lib/muster')
  const { store } = await openState({ directory, birth, createSeed: () => new Uint8Array(32).fill(7) })
  const { plan, certificate } = certifiedCharter()
  const header = { ...plan.header, networkId }
  await store.persist([
    { op: 'append', log: 'chain', value: { header, certificate } },
    { op: 'put', key: 'plan', value: { plan: { ...plan, header }, certificate } },
  ])
  await store.close()
}

describe('an agent that cannot start', () => {
  it.each([
    [
      'a cut token',
      `muster: {token: ${token.slice(0, -20)}}`,
      'ERR_TOKEN_TRUNCATED',
      /Copy the whole token again/,
    ],
    ['a mistyped token', `muster: {token: ${mistyped}}`, 'ERR_TOKEN_CHECKSUM', /instead of typing it/],
    ['something else than a token', 'muster: {token: hello}', 'ERR_TOKEN_UNKNOWN', /muster token new/],
    ['no token', 'muster: {control_plane: 3}', 'ERR_TOKEN_MISSING', /on every machine/],
  ])(
    'because of %s says what to do, and touches nothing',
    async (name, config, code, hint) => {
      const ended = await start(name.replaceAll(' ', '-'), config)
      expect(ended.stderr).toContain(`(${code})`)
      expect(ended.stderr).toMatch(hint)
      expect(ended.stderr.match(/\(ERR_/g)).toHaveLength(1)
      expect(ended.code).toBe(4)
      expect(readdirSync(ended.root)).toEqual([])
    },
    90_000 * timeFactor,
  )

  it(
    'names every mistake in its files at once, each with its place',
    async () => {
      const config = `muster:\n  token: ${token}\n  controlplane: 3\n  listen: {port: high}\n  addresses: {ipv4: 10.42.0.0/16}`
      const { code, stderr, root } = await start('mistakes', config)
      expect(stderr).toMatch(/mistakes\.yaml:4:3: .*controlplane/)
      expect(stderr).toMatch(/did you mean .*control_plane/i)
      expect(stderr).toMatch(/mistakes\.yaml:5:\d+: .*port/)
      expect(stderr).toMatch(/mistakes\.yaml:6:\d+: .*overlaps/)
      expect(stderr).toContain('(ERR_CONFIG_INVALID)')
      expect(code).toBe(4)
      expect(readdirSync(root)).toEqual([])
    },
    90_000 * timeFactor,
  )

  it(
    'because its state directory is no directory names it, and leaves it alone',
    async () => {
      const { code, stderr, root } = await start('no-directory', `muster: {token: ${token}}`, (place) => {
        mkdirSync(join(place, 'var/lib'), { recursive: true })
        writeFileSync(join(place, 'var/lib/muster'), 'not ours')
      })
      expect(stderr).toContain(join(root, 'var/lib/muster'))
      expect(stderr).toContain('Nothing was changed. (ERR_STATE_UNREADABLE)')
      expect(code).toBe(1)
      expect(readdirSync(join(root, 'var/lib'))).toEqual(['muster'])
    },
    90_000 * timeFactor,
  )

  it(
    'although its state was opened ends all the same: only then it is started again',
    async () => {
      const { code, stderr } = await start('no-socket', `muster: {token: ${token}}`, (place) => {
        mkdirSync(join(place, 'run'), { recursive: true })
        writeFileSync(join(place, 'run/muster'), 'no directory for a socket')
      })
      expect(stderr).toContain('run/muster')
      expect(code).toBe(1)
    },
    90_000 * timeFactor,
  )

  it(
    'because of a k3s that cannot be run ends, also after the socket of the overlay was opened',
    async () => {
      const { code, stderr } = await start('no-k3s', `muster: {token: ${token}, k3s: {path: /usr}}`)
      expect(stderr).toContain('(ERR_PROGRAM)')
      expect(code).toBe(1)
    },
    90_000 * timeFactor,
  )

  it(
    'with the state of another network says how to begin anew',
    async () => {
      const { code, stderr, root } = await start('foreign', `muster: {token: ${token}}`, (place) =>
        chartered(place, 'f'.repeat(64)),
      )
      expect(stderr).toContain(join(root, 'var/lib/muster'))
      expect(stderr).toContain('muster machine reset --level factory')
      expect(stderr).toContain('(ERR_STATE_FOREIGN)')
      expect(code).toBe(1)
    },
    90_000 * timeFactor,
  )

  it(
    'with a plan that nobody decided ends',
    async () => {
      const parsed = parseToken(token, tokenPrimitives)
      if (!parsed.ok) throw new Error(parsed.detail)
      const { networkId } = deriveKeys(parsed.token.secret, tokenPrimitives)
      const { code, stderr } = await start('forged', `muster: {token: ${token}}`, (place) =>
        chartered(place, networkId),
      )
      expect(stderr).toContain('fails verification')
      expect(code).toBe(1)
    },
    90_000 * timeFactor,
  )
})

it(
  'an agent that systemd starts again and again ends at once the first time, and then later each time',
  async () => {
    const runtime = join(directory, 'runtime')
    mkdirSync(runtime)
    const count = join(runtime, 'failed-starts')
    const start = (runtimeDirectory = runtime): ReturnType<typeof spawn> =>
      spawn(
        process.execPath,
        [main, 'agent', '--root', directory, '--config', join(directory, 'none.yaml')],
        {
          env: { ...process.env, RUNTIME_DIRECTORY: runtimeDirectory },
          stdio: ['ignore', 'ignore', 'pipe'],
        },
      )
    expect(await once(start(), 'exit')).toEqual([4, null])
    expect(readFileSync(count, 'utf8')).toBe('1\n')

    // Its next pause takes five minutes.
    writeFileSync(count, '9')
    const second = start()
    expect(String(await once(second.stderr!, 'data'))).toContain('none.yaml')
    const ended = once(second, 'exit')
    const isAlive = new Promise((resolve) => setTimeout(() => resolve('waits'), 1_000))
    expect(await Promise.race([ended, isAlive])).toBe('waits')
    // Whoever restarts it by hand is answered at once.
    second.kill()
    expect(await ended).toEqual([4, null])
    expect(existsSync(count)).toBe(false)

    // The error of the start is not lost where nothing can be counted.
    const uncounted = start(join(directory, 'nowhere'))
    expect(String(await once(uncounted.stderr!, 'data'))).toContain('none.yaml')
    expect(await once(uncounted, 'exit')).toEqual([4, null])
  },
  90_000 * timeFactor,
)
