// Proves who gets into a machine, and who can read its files with secrets: what a boot does about passwords over SSH and
// about modes.
import { chmodSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { agentUnit } from '../../../src/os/boot/agent-unit.ts'
import { applyEarly, applyStage } from '../../../src/os/boot/apply.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine
beforeEach(() => {
  machine = new DirectoryMachine()
})
afterEach(() => machine.remove())

const site = '/config/cloud-config/10_site.yaml'

it('passwords work over SSH as `ssh_pwauth` says, and without it as the image does', async () => {
  const file = '/etc/ssh/sshd_config.d/00-muster-passwords.conf'
  machine.file(site, 'hostname: a\n')
  await applyEarly(machine)
  expect(existsSync(join(machine.root, file))).toBe(false)
  machine.file(site, 'ssh_pwauth: true\n')
  await applyEarly(machine)
  expect(machine.read(file)).toBe('PasswordAuthentication yes\n')
  machine.file(site, 'ssh_pwauth: false\nusers: [{name: root, passwd: $6$a$b}]\n')
  await applyEarly(machine)
  expect(machine.read(file)).toBe('PasswordAuthentication no\nKbdInteractiveAuthentication no\n')
  // The console takes the password.
  expect(machine.read('/etc/shadow')).toMatch(/^root:\$6\$a\$b:/m)
})

it('files that an editor has left open to all are root’s alone after the next boot', async () => {
  machine.file(site, 'muster: {token: muster1-abc}\n')
  chmodSync(join(machine.root, 'config/cloud-config'), 0o755)
  chmodSync(join(machine.root, site), 0o644)
  await applyEarly(machine)
  expect(['/config/cloud-config', site].map((path) => machine.mode(path))).toEqual([0o700, 0o600])
})

it('files for k3s are root’s alone unless the configuration says otherwise: they hold passwords', async () => {
  machine.file(
    site,
    `write_files:
- {path: /etc/rancher/k3s/registries.yaml, content: "configs: {}"}
- {path: /etc/rancher/k3s/open.yaml, content: "a: 1", permissions: "0644"}
- {path: /etc/motd, content: hello}
`,
  )
  await applyEarly(machine)
  const paths = ['/etc/rancher/k3s/registries.yaml', '/etc/rancher/k3s/open.yaml', '/etc/motd']
  expect(paths.map((path) => machine.mode(path))).toEqual([0o600, 0o644, 0o644])
})

it('no secret is in the list of processes, or in the report that everybody can read', async () => {
  let seen: readonly string[] = []
  machine.programs.set('/bin/sh -c check', (argv) => {
    seen = argv
    return { exitCode: 1 }
  })
  machine.file(
    site,
    `ssh_authorized_keys: ['https://me:hunter22@example.org/keys?sign=hunter22']
stages: {boot: [{if: check hunter22, commands: [exit 1]}]}
`,
  )
  await applyEarly(machine)
  await applyStage(machine, 'network')
  expect(seen).toHaveLength(3)
  expect(seen.join()).not.toContain('hunter22')
  const report = machine.read('/run/muster/stages.json')
  expect(report).toContain('https://…@example.org/keys?… has not been fetched yet')
  expect(report).not.toContain('hunter22')
})

it('a crash of the agent leaves no copy of its memory', () => {
  expect(agentUnit()).toMatch(/^LimitCORE=0$/m)
})
