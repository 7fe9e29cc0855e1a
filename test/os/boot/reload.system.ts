// Proves that a change without a reboot ends in the same files as a boot with it. The boot is the oracle: for every pair of
// these configurations, one machine changes from the first to the second, and another boots the second. Needs root, for owners.
import { cpSync, globSync, lstatSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { actionFor, readConfig } from '../../../src/config/index.ts'
import { applyEarly, applyLive } from '../../../src/os/boot/apply.ts'
import { placeGathered } from '../../../src/os/boot/gather-config.ts'
import { endedLogins } from '../../../src/os/boot/undo.ts'
import { DirectoryMachine } from './directory-machine.ts'

const key = (name: string): string =>
  `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl ${name}`
const registries = (content: string): object => ({ path: '/etc/rancher/k3s/registries.yaml', content })
const ann = { name: 'ann', groups: ['admin'], ssh_authorized_keys: [key('ann')] }
const everything = {
  name: 'bob',
  gecos: 'B',
  homedir: '/srv/bob',
  groups: 'video',
  primary_group: 'staff',
  lock_passwd: true,
  no_create_home: false,
  no_log_init: true,
  no_user_group: true,
  passwd: '$6$salt$hash',
  shell: '/bin/sh',
  sudo: 'ALL=(ALL) ALL',
  ssh_authorized_keys: [key('bob')],
}
const configurations: readonly object[] = [
  {},
  { ssh_authorized_keys: [key('all')], ssh_pwauth: false },
  { users: [ann], ssh_pwauth: true },
  { users: [{ name: 'bob' }, ann], ssh_authorized_keys: [key('all')] },
  { users: [everything, { ...ann, groups: [], ssh_authorized_keys: [key('new')] }] },
  {
    users: [
      { name: 'root', passwd: '$6$salt$root' },
      { name: 'bob', system: true },
    ],
  },
  { write_files: [registries('mirrors: {a: {}}')], upgrade: { 'allow-insecure-registries': true } },
  {
    write_files: [
      registries('configs: {a: {tls: {ca_file: /etc/a.pem}}}'),
      { path: '/etc/a.pem', content: 'a' },
    ],
  },
]

const textOf = (settings: object): string => `#cloud-config\n${JSON.stringify(settings)}\n`
const configOf = (settings: object) => readConfig([{ path: '', text: textOf(settings) }], 'machine').config!

async function booted(settings: object): Promise<DirectoryMachine> {
  const machine = new DirectoryMachine()
  cpSync(join(machine.root, 'etc'), join(machine.root, 'run/muster/root/etc'), { recursive: true })
  machine.file('/config/cloud-config/site.yaml', textOf(settings))
  await applyEarly(machine)
  return machine
}

/** A home that is no longer used stays until the next boot, and is left out. */
function stateOf({ root }: DirectoryMachine): object {
  const homes = readFileSync(join(root, 'etc/passwd'), 'utf8')
    .split('\n')
    .flatMap((line) => line.split(':')[5]?.slice(1) ?? [])
  const files = globSync('etc/**', { cwd: root }).filter((path) => lstatSync(join(root, path)).isFile())
  const entries = [
    ...files,
    ...globSync(
      homes.filter((home) => /^(home|srv)\/(ann|bob)/.test(home)),
      { cwd: root },
    ),
  ].map((path) => {
    const { uid, gid, mode } = lstatSync(join(root, path))
    return [
      path,
      { uid, gid, mode, text: files.includes(path) ? readFileSync(join(root, path), 'utf8') : '' },
    ]
  })
  return Object.fromEntries(entries) as object
}

it.skipIf(process.getuid?.() !== 0)('a live change ends in the same state as a boot with it', async () => {
  let compared = 0
  const fresh = await Promise.all(configurations.map(booted))
  for (const [from, before] of configurations.entries())
    for (const [to, after] of configurations.entries()) {
      if (actionFor(configOf(before), configOf(after), 'machine') === 'reboot') continue
      compared++
      const machine = await booted(before)
      placeGathered(machine.root, {
        sources: [{ name: '40_site.yaml', path: '', text: textOf(after) }],
        leftOut: [],
      })
      await applyLive(machine, configOf(before), configOf(after))
      expect(stateOf(machine), `from ${from} to ${to}`).toEqual(stateOf(fresh[to]!))
      for (const home of globSync('{home,srv}/*', { cwd: machine.root }))
        if (!machine.read('/etc/passwd').includes(`:/${home}:`))
          expect(lstatSync(join(machine.root, home)).uid).toBe(0)
      machine.remove()
    }
  for (const machine of fresh) machine.remove()
  expect(compared).toBeGreaterThan(50)
})

it('those configurations have every key of a user that applies live', () => {
  const live = readFileSync('test/fixtures/classes-of-keys.txt', 'utf8').matchAll(/^users\.0\.(\w+): live/gm)
  expect([...live].map(([, name]) => name!).toSorted()).toEqual(Object.keys(everything).toSorted())
})

it('ends the sessions of those who lose a key, a right or their id', () => {
  const loginsOf = (uid: number, keys: string[], groups = 'admin') => ({
    users: [{ name: 'ann', groups, ssh_authorized_keys: keys }],
    keys: [{ user: 'ann', keys }],
    passwd: `ann:x:${uid}\n`,
  })
  const later = [loginsOf(7, ['a', 'b']), loginsOf(7, ['b']), loginsOf(7, ['a'], ''), loginsOf(8, ['a'])]
  expect(later.map((each) => endedLogins(loginsOf(7, ['a']), each))).toEqual([[], ['7'], ['7'], ['7']])
})
