// Proves that an arm64 machine installs itself from its ISO and forms a cluster with an x86 one, and that one command
// upgrades both. With MUSTER_TEST_KEEP=1 the machines stay, and `-t` repeats a single step.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import type { RolloutResource } from '../../src/api/resources.ts'
import { clearVms } from '../../src/lab/vm/down.ts'
import { createVmLab, openVmLab } from '../../src/lab/vm/vm-lab.ts'
import { injectConfig } from '../../src/os/image/inject.ts'
import { inspectImage } from '../../src/os/image/inspect.ts'
import { freePort } from '../../src/lab/vm/free-port.ts'
import { isoOf, type VariantName } from './support/images.ts'
import { installFromHere } from './support/installed-lab.ts'
import { mustExec, patientSsh, reached, vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'

const name = 'mixed'
const top = join(import.meta.dirname, '../..')
/** The operator's login, and an `ssh` that reaches the first machine. */
const laptop = join(top, '.cache/image-test/laptop')
const imageOf = (variant: VariantName): string => join(dirname(isoOf(variant)), 'image')

afterAll(async () => {
  if (process.env['MUSTER_TEST_KEEP'] === undefined) await clearVms(name)
})

describe.skipIf(isSkipped)(`a site with two architectures${skipNote}`, () => {
  it('an arm64 machine installs from its ISO', async () => {
    await clearVms(name)
    rmSync(laptop, { recursive: true, force: true })
    mkdirSync(laptop, { recursive: true })
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(laptop, 'login')])
    const login = readFileSync(join(laptop, 'login.pub'), 'utf8').trim()
    const more = `users:\n  - name: admin\n    groups: [admin]\n    ssh_authorized_keys: ['${login}']\n`
    const inject = async (iso: string, config: string): Promise<void> => injectConfig(iso, config)
    const lab = await createVmLab({
      name,
      nodes: 1,
      expect: 2,
      iso: isoOf('a'),
      more,
      inject,
      start: false,
      memoryMiB: 1_536,
    })
    installFromHere(lab, isoOf('a'))
    const add = (iso: string): Ran => muster('vm', 'add', '--name', name, '--arch', 'arm64', '--iso', iso)
    expect(add(isoOf('a')).stderr).toContain('ERR_IMAGE_ARCHITECTURE')
    expect(add(isoOf('arm-a'))).toMatchObject({ status: 0, stdout: 'm2\n' })
    await vmUntil(
      lab,
      'it boots from its disk',
      480,
      () => /muster-a of \S+ verified/.exec(lab.console('m2')) ?? undefined,
    )
  })

  it('and forms a cluster with an x86 machine', async () => {
    const lab = openVmLab(name)
    const ssh = await freePort()
    const options = `-p ${ssh} -i ${laptop}/login ${patientSsh} -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=${laptop}/known`
    writeFileSync(join(laptop, 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, { mode: 0o755 })
    await lab.start('m1', { hostPorts: { forwarded: ssh, ssh } })
    await reached(lab, 'ready', 480)
    for (const machine of ['m1', 'm2'])
      await vmUntil(
        lab,
        `${machine} is healthy`,
        240,
        () => /this boot is good/.exec(lab.console(machine)) ?? undefined,
      )
    expect(await running()).toEqual([`x86_64 ${idOf('a')}`, `aarch64 ${idOf('arm-a')}`])
  })

  it('one command upgrades both', async () => {
    const lab = openVmLab(name)
    const key = join(lab.state.directory, 'operator.key')
    const upgrade = (...variants: VariantName[]): Ran =>
      muster(
        'rollout',
        'start',
        '--host',
        'admin@127.0.0.1',
        '--operator-key',
        key,
        '--no-wait',
        ...variants.flatMap((each) => ['--image', imageOf(each)]),
      )
    expect(upgrade('b').stderr).toContain('ERR_SITE_ARCHITECTURE')
    expect(upgrade('b', 'arm-b')).toMatchObject({ status: 0 })
    const ask = ['curl', '-sf', '--unix-socket', '/run/muster/agent.sock', 'http://agent/v1/rollout']
    const ended = await vmUntil(lab, 'the rollout ends', 900, async () => {
      const rollout = JSON.parse(
        await mustExec(lab, 'm1', ask, 20).catch(() => '{}'),
      ) as Partial<RolloutResource>
      // The state is also `done` while the other node is unreachable.
      const isDone =
        rollout.state === 'done' && rollout.items?.every(({ progress }) => progress === 'done') === true
      return isDone || rollout.state === 'halted' ? rollout : undefined
    })
    expect(ended).toMatchObject({ state: 'done', items: [{ progress: 'done' }, { progress: 'done' }] })
    expect(await running()).toEqual([`x86_64 ${idOf('b')}`, `aarch64 ${idOf('arm-b')}`])
  })
})

interface Ran {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

function muster(...words: readonly string[]): Ran {
  const env = { ...process.env, PATH: `${laptop}:${process.env['PATH']}` }
  const { status, stdout, stderr } = spawnSync(process.execPath, ['src/cli/main.ts', ...words], {
    cwd: top,
    env,
    encoding: 'utf8',
  })
  process.stdout.write(`$ muster ${words.join(' ')}\n${stdout}${stderr}`)
  return { status, stdout, stderr }
}

function idOf(variant: VariantName): string {
  return inspectImage(imageOf(variant)).manifest.imageId
}

/** Architecture and image of each machine, as its kernel reports them. */
function running(): Promise<readonly string[]> {
  const script = String.raw`echo $(uname -m) $(sed 's/.*muster.root=\([^ ]*\).*/\1/' /proc/cmdline)`
  return Promise.all(
    ['m1', 'm2'].map(async (machine) =>
      (await mustExec(openVmLab(name), machine, ['sh', '-c', script])).trim(),
    ),
  )
}
