// Proves when a machine runs the stages after-reset and k3s-ready, and what it does with Kairos' keys for the image.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { applyEarly, applyStage } from '../../../src/os/boot/apply.ts'
import { rootfsFiles } from '../../../src/os/image/rootfs.ts'
import { performReset, requestReset } from '../../../src/os/install/reset.ts'
import { digestOf, siteConfigOfMachine } from '../../../src/os/site-config/site-config.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => void (machine = new DirectoryMachine()))
afterEach(() => machine.remove())

const site = `muster: {token: ${newNetwork({ name: 'test' }).token}}\n`
const runs = (): number => machine.ran.filter((words) => words.includes('echo step')).length
const has = (path: string): boolean => existsSync(join(machine.root, path))

async function boot(text: string): Promise<void> {
  machine.reboot()
  machine.file('/config/cloud-config/20_medium.yaml', site + text)
  await applyEarly(machine)
}

it.each([
  ['soft', 0],
  ['data', 1],
  ['factory', 1],
] as const)('after a %s reset, after-reset runs %i time(s)', async (level, count) => {
  const text = 'stages: {after-reset: [{commands: [echo step]}]}'
  await boot(text)
  expect(runs()).toBe(0)
  await requestReset(createInstaller(), machine.root, { level, left: true })
  await performReset(createInstaller(), machine.root, '/dev/x')
  await boot(text)
  await boot(text)
  expect(runs()).toBe(count)
})

it('k3s-ready is left to its unit, which starts only if the stage has steps', async () => {
  const unit = rootfsFiles().find(({ path }) => path.endsWith('/muster-k3s-ready.service'))!.text
  const [, mark = '', stage = ''] = /ConditionPathExists=(\S+).*--stage ([\w.-]+)/s.exec(unit)!
  await boot('')
  expect(has(mark)).toBe(false)
  await boot('stages: {provider-kairos.bootstrap.after.k3s-ready: [{commands: [echo step]}]}')
  expect([has(mark), runs()]).toEqual([true, 0])
  await applyStage(machine, stage)
  expect(runs()).toBe(1)
})

it('extra-dirs-rootfs makes a mount point that does not persist', async () => {
  await boot('install: {extra-dirs-rootfs: [/srv/scans]}')
  expect([has('/srv/scans'), machine.ran.flat().includes('--bind')]).toEqual([true, false])
})

it('a rollout refuses a new kernel argument until the image has it', async () => {
  await boot('install: {grub_options: {extra_cmdline: lost}}')
  expect(machine.said.join()).toContain('the image lacks (lost)')
  const text = `${site}install: {grub_options: {extra_cmdline: lost iommu=pt}}\n`
  const prepare = (): Promise<void> =>
    siteConfigOfMachine(machine.root).prepare({ id: digestOf(text), version: '1' }, Buffer.from(text))
  await expect(prepare()).rejects.toThrow('lacks (iommu=…): run `muster site upgrade` first')
  machine.file('/proc/cmdline', 'quiet iommu=pt\n')
  await prepare()
  expect(machine.read('/config/cloud-config/20_medium.yaml')).toBe(text)
})
