// Proves what the driver says of a real process that is not well: the contract double with a kubelet that cannot run, and
// with a name that another machine has.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runProgram } from '../../../src/adapters/exec.ts'
import { createK3s } from '../../../src/adapters/k3s/k3s.ts'
import type { ProcessServices } from '../../../src/adapters/service/processes.ts'
import { processServices } from '../../../src/adapters/service/processes.ts'
import { k3sFiles } from '../../../src/core/k3s/files.ts'
import type { K3sObservation, K3sRole, K3sSecrets } from '../../../src/core/k3s/types.ts'
import { defaultSpec } from '../../../src/core/model/spec.ts'
import type { Distribution, RunProgram } from '../../../src/core/ports.ts'
import { missingTools } from '../../../simulations/k3s-contract/harness.ts'
import { reapAfterThisProcess } from '../../support/reaper.ts'
import { timeFactor } from '../../support/time-factor.ts'

const can = missingTools === ''
const longMs = 120_000 * timeFactor
const binary = join(import.meta.dirname, '../../../simulations/k3s-contract/k3s-contract')
const network = `127.${60 + (Math.floor(process.pid / 250) % 25)}.${process.pid % 250}`
const server = `${network}.1`

let directory = ''
const supervisors: ProcessServices[] = []

/** A machine with its own disk at a loopback address. */
function machine(disk: string, address: string, nodePassword: string, kubeletError = ''): Distribution {
  const root = join(directory, disk)
  const services = processServices({ directory: join(root, 'services'), host: disk, restartDelayMs: 0 })
  supervisors.push(services)
  // The machine that tests keeps its firewall.
  const exec: RunProgram = async (argv, options) =>
    argv[0] === 'nft' ? { exitCode: 0, stdout: '', stderr: '' } : runProgram(argv, options)
  const environment = {
    K3S_CONTRACT_LOOPBACK: address,
    // Slower where the API must be seen before the kubelet ends k3s.
    K3S_CONTRACT_TIME_SCALE: kubeletError === '' ? '0.05' : '0.5',
    K3S_CONTRACT_KUBELET_ERROR: kubeletError,
  }
  const components = { services, exec, wallClock: () => new Date() }
  return createK3s(components, { binary, root, nodePassword, environment, loopback: address })
}

async function start(k3s: Distribution, role: K3sRole, address: string, secrets: K3sSecrets): Promise<void> {
  const files = k3sFiles({
    role,
    assignment: { name: role === 'agent' ? 'taken' : 'server', address4: address, address6: '' },
    spec: defaultSpec.k3s,
    secrets,
    encryptsSecrets: false,
    flannelBackend: 'vxlan',
    clusterToken: 'c',
    serverAddress: role === 'agent' ? server : '',
  })
  const step = { kind: 'start', role, files, allow: 'all', barred: [], restart: false, direct: [] } as const
  expect(await k3s.run(step)).toMatchObject({ kind: 'done' })
}

async function first(k3s: Distribution): Promise<K3sSecrets> {
  const made = await k3s.run({ kind: 'make-authority', grant: 1 })
  if (made.kind !== 'authority') throw new Error(JSON.stringify(made))
  await start(k3s, 'server-init', server, made.secrets)
  return made.secrets
}

/** Looks until the condition holds. Returns all that was seen. */
async function watch(
  k3s: Distribution,
  isOver: (observation: K3sObservation) => boolean,
): Promise<readonly K3sObservation[]> {
  const seen: K3sObservation[] = []
  const end = performance.now() + longMs
  do {
    if (performance.now() > end) throw new Error(`never: ${JSON.stringify(seen.at(-1))}`)
    await delay(200)
    seen.push(await k3s.observe())
  } while (!isOver(seen.at(-1)!))
  return seen
}

describe.skipIf(!can)(`a k3s with troubles${can ? '' : ` (NOT RUN: ${missingTools} missing)`}`, () => {
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'muster-troubled-'))
    reapAfterThisProcess(directory)
  })
  afterAll(async () => {
    for (const services of supervisors) {
      for (const name of ['k3s', 'k3s-agent']) await services.stop(name)
      services.close()
    }
    rmSync(directory, { recursive: true, force: true })
  })

  it(
    'is never ready while its kubelet cannot run, and says why it ends',
    async () => {
      const k3s = machine('broken', server, 'a', 'failed to run Kubelet: no cgroups')
      await first(k3s)
      const seen = await watch(k3s, ({ crashLooping, detail }) => crashLooping && detail.includes('cgroups'))
      expect(seen.some(({ apiAnswers }) => apiAnswers)).toBe(true)
      expect(seen.filter(({ ready }) => ready)).toEqual([])
      expect(seen.at(-1)?.detail).toMatch(
        /^kubelet exited: failed to run Kubelet: no cgroups \(\d+ starts so far\)$/,
      )
      expect(await k3s.run({ kind: 'stop' })).toMatchObject({ kind: 'done' })
    },
    2 * longMs,
  )

  it(
    'says that its name is taken by the machine that was here before',
    async () => {
      const k3s = machine('server', server, 'b')
      const secrets = await first(k3s)
      await watch(k3s, ({ ready }) => ready)
      const address = `${network}.2`
      const before = machine('before', address, 'first password')
      await start(before, 'agent', address, secrets)
      await watch(before, ({ ready }) => ready)
      expect(await before.run({ kind: 'stop' })).toMatchObject({ kind: 'done' })
      const again = machine('again', address, 'second password')
      await start(again, 'agent', address, secrets)
      const seen = await watch(again, ({ trouble }) => trouble !== undefined)
      expect(seen.at(-1)).toMatchObject({ ready: false, trouble: { reason: 'NodePasswordRejected' } })
    },
    3 * longMs,
  )
})
