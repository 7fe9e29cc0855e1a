// Proves that a configuration that appends to a file does not follow a link, because a user could have created it.
import { chmodSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { applyAction } from '../../../src/os/boot/apply-action.ts'
import { DirectoryMachine } from './directory-machine.ts'

it('appends to a file, and not to what a link leads to', async () => {
  const machine = new DirectoryMachine()
  try {
    const append = (path: string): Promise<void> =>
      applyAction(machine, { kind: 'file', path, content: 'more\n', append: true, mode: 0o644, reason: '' })
    machine.file('/home/alice/.profile', 'here\n')
    await append('/home/alice/.profile')
    expect(machine.read('/home/alice/.profile')).toBe('here\nmore\n')

    machine.file('/etc/secret', 'token\n')
    chmodSync(join(machine.root, 'etc/secret'), 0o600)
    symlinkSync('../../etc/secret', join(machine.root, 'home/alice/.bashrc'))
    await applyAction(machine, {
      ...{ kind: 'file', path: '/etc/secret', content: 'more\n', append: true, mode: undefined, reason: '' },
      owner: { user: process.getuid?.() ?? 0, group: String(process.getgid?.() ?? 0) },
    })
    expect([machine.read('/etc/secret'), machine.mode('/etc/secret')]).toEqual(['token\nmore\n', 0o600])
    await expect(append('/home/alice/.bashrc')).rejects.toThrow('ELOOP')
    expect([machine.read('/etc/secret'), machine.mode('/etc/secret')]).toEqual(['token\nmore\n', 0o600])
  } finally {
    machine.remove()
  }
})
