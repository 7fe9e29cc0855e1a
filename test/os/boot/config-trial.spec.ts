// Proves what a machine does with a configuration that an order brings: the next boot tries it in place of the site's file,
// and the former one is back if that boot was not healthy, never came up, or could not even read it.
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { digestOf, siteConfigOfMachine } from '../../../src/os/site-config/site-config.ts'
import type { SiteConfig } from '../../../src/os/site-config/site-config.ts'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { awaitHealth, concludeTrial } from '../../../src/os/boot/health.ts'
import type { HealthOutcome } from '../../../src/os/boot/health-wait.ts'
import { DirectoryMachine } from './directory-machine.ts'

const { token } = newNetwork({ name: 'test' })
const site = (command: string): string =>
  `#cloud-config\nmuster: {token: ${token}}\nruncmd: [echo ${command}]\n`
const image = 'a'.repeat(64)
const directory = '/config/cloud-config'

let machine: DirectoryMachine
let config: SiteConfig
beforeEach(() => {
  machine = new DirectoryMachine()
  config = siteConfigOfMachine(machine.root)
  machine.file(`${directory}/20_medium.yaml`, site('former'))
  machine.file(`${directory}/50_own.yaml`, 'runcmd: [echo own]\n')
})
afterEach(() => machine.remove())

const releaseOf = (text: string, version = 'today'): { id: string; version: string } => ({
  id: digestOf(text),
  version,
})

async function order(text: string, imageId = image): Promise<{ id: string; version: string }> {
  const release = releaseOf(text)
  await config.prepare(release, Buffer.from(text))
  await config.tryNext(imageId, { agent: true })
  return release
}

/** What the commands of a boot say. */
async function boot(): Promise<readonly string[]> {
  machine.reboot()
  machine.ran.length = 0
  await applyEarly(machine)
  return machine.ran.flatMap(([, , command = '']) => /^echo (\w+)$/.exec(command)?.slice(1) ?? [])
}

const outcome = (end: HealthOutcome['end'], awaited = ''): HealthOutcome => ({
  verdict: 'good',
  tiers: [],
  awaited,
  end,
})

/** As muster-health.service: it comes up, and says how it ended. */
async function judge(end: HealthOutcome['end'], awaited?: string): Promise<void> {
  const signal = AbortSignal.abort()
  const request = { root: machine.root, socketPath: join(machine.root, 'none'), say: () => undefined }
  expect(await awaitHealth(request, { timeoutMs: 0, onlyOnTrial: true, signal })).toBeDefined()
  await concludeTrial(machine.root, outcome(end, awaited))
}

describe('a configuration on trial', () => {
  it('lies ready without any effect until the machine is to restart into it', async () => {
    const release = releaseOf(site('new'))
    expect(await config.look(release)).toMatchObject({ state: 'getting' })
    await config.prepare(release, Buffer.from(site('new')))
    expect(await config.look(release)).toMatchObject({ state: 'ready' })
    expect(await boot()).toEqual(['former', 'own'])
  })

  it('takes the place of the file of the site, and what is of this machine alone stays', async () => {
    const release = await order(site('new'))
    expect(await boot()).toEqual(['new', 'own'])
    expect(await config.look(release)).toMatchObject({ state: 'trial' })
    expect(machine.read(`${directory}/20_medium.yaml`)).toBe(site('former'))
    await judge('good')
    expect(await config.look(release)).toMatchObject({ state: 'done' })
    expect(machine.read(`${directory}/20_medium.yaml`)).toBe(site('new'))
    expect(machine.read(`${directory}/20_medium.yaml.former`)).toBe(site('former'))
    expect(await boot()).toEqual(['new', 'own'])
  })

  it('is taken back by the next boot, with what was not healthy', async () => {
    const release = await order(site('new'))
    await boot()
    await judge('bad', 'network: there is no default route')
    expect(await boot()).toEqual(['former', 'own'])
    expect(await config.look(release)).toEqual({
      state: 'refused',
      detail: 'network: there is no default route',
    })
    expect(await boot()).toEqual(['former', 'own'])
  })

  it('is taken back if the boot never came as far as its health check', async () => {
    const release = await order(site('new'))
    expect(await boot()).toEqual(['new', 'own'])
    expect(await boot()).toEqual(['former', 'own'])
    expect(await config.look(release)).toMatchObject({ state: 'refused' })
  })

  it('goes on after a power cut, but not for ever', async () => {
    const release = await order(site('new'))
    const signal = AbortSignal.abort()
    const request = { root: machine.root, socketPath: '', say: () => undefined }
    for (let start = 0; start < 3; start++) {
      expect(await boot()).toEqual(['new', 'own'])
      await awaitHealth(request, { timeoutMs: 0, onlyOnTrial: true, signal })
    }
    expect(await boot()).toEqual(['former', 'own'])
    expect(await config.look(release)).toMatchObject({ state: 'refused' })
  })

  it('is not blamed for an outage, however often the machine starts', async () => {
    await order(site('new'))
    for (let start = 0; start < 5; start++) {
      expect(await boot()).toEqual(['new', 'own'])
      await judge('open')
    }
  })

  it('counts once in a boot in which the program that applies it ran twice', async () => {
    await order(site('new'))
    await boot()
    await applyEarly(machine)
    expect((await config.records()).candidate?.trial?.starts).toBe(1)
  })

  it('waits if the image that it came with is not the one that starts', async () => {
    const release = await order(site('new'), 'b'.repeat(64))
    expect(await boot()).toEqual(['former', 'own'])
    expect(await config.look(release)).toMatchObject({ state: 'ready' })
  })

  it('with errors beside the files of the machine is refused before it is ever tried', async () => {
    const two = `muster: {token: ${newNetwork({ name: 'other' }).token}}\n`
    await expect(config.prepare(releaseOf(two), Buffer.from(two))).rejects.toMatchObject({
      code: 'ERR_CONFIG_RELEASE',
      details: { detail: 'its token belongs to another network' },
    })
    const release = await order(site('new'))
    // Written after the check.
    machine.file(`${directory}/50_own.yaml`, 'muster: {listen: {port: secret}}\n')
    await boot()
    const { state, detail } = await config.look(release)
    expect(state).toBe('refused')
    expect(detail).toContain('muster.listen.port at line 1 of 50_own.yaml')
    expect(detail).not.toContain('secret')
  })

  it.each([
    ['hostname: alpha', 'it changes hostname, which is a per-node setting'],
    ['muster: {zone: hall}', 'it changes muster.zone'],
    [
      'muster: {token: null, token_file: /other}',
      'it changes muster.token_file to a file that this node does not use',
    ],
    ['muster: {token: null}', 'it has no token'],
  ])('that would take the machine out of its cluster is refused: %s', async (line, reason) => {
    const text = line.startsWith('muster')
      ? line.replace('{', line.includes('token') ? '{' : `{token: ${token}, `)
      : `${site('new')}${line}\n`
    await expect(config.prepare(releaseOf(text), Buffer.from(text))).rejects.toMatchObject({
      code: 'ERR_CONFIG_RELEASE',
      details: { detail: expect.stringContaining(reason) as string },
    })
    expect(await config.look(releaseOf(text))).toMatchObject({ state: 'getting' })
  })

  it('needs no restart if it changes nothing on this machine', async () => {
    const text = `# for machines that join later\n${site('former').replace('}', ', bootstrap: {expect: 5}}')}`
    await config.prepare(releaseOf(text), Buffer.from(text))
    expect(await config.look(releaseOf(text))).toMatchObject({ state: 'done' })
    expect(machine.read(`${directory}/20_medium.yaml`)).toBe(text)
    expect(machine.read(`${directory}/20_medium.yaml.former`)).toBe(site('former'))
  })

  it('ends before another one takes its place: until then, the machine may go back by itself', async () => {
    const release = await order(site('new'))
    await boot()
    const other = releaseOf(site('other'))
    await expect(config.prepare(other, Buffer.from(site('other')))).rejects.toMatchObject({
      code: 'ERR_RELEASE_NOT_READY',
    })
    await config.prepare(release, Buffer.from(site('new')))
    expect(await config.look(release)).toMatchObject({ state: 'trial' })
    await judge('good')
    await config.prepare(other, Buffer.from(site('other')))
    expect(await config.look(other)).toMatchObject({ state: 'ready' })
  })

  it('that cannot be counted is not used', async () => {
    await order(site('new'))
    const path = join(machine.root, 'config/site-config.json.muster-new')
    machine.file('/config/site-config.json.muster-new/full', '')
    expect(existsSync(path)).toBe(true)
    expect(await boot()).toEqual(['former', 'own'])
  })

  it('is readable by root only, and so is what it replaced', async () => {
    await order(site('new'))
    await boot()
    await judge('good')
    const names = readdirSync(join(machine.root, directory)).map((name) => `${directory}/${name}`)
    for (const name of ['/config/site-config.json', ...names])
      expect([name, machine.mode(name)]).toEqual([name, 0o600])
    expect(machine.read('/run/muster/stages.json')).not.toContain(token)
  })

  it('does not count where it is damaged', async () => {
    await order(site('new'))
    writeFileSync(join(machine.root, 'config/site-config.json'), '{"format":1,"candidate":{"id":"x"')
    expect(await boot()).toEqual(['former', 'own'])
  })
})
