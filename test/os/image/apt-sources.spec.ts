// Proves which mirrors a build uses, and that a mirror never costs it the security updates.
import { beforeEach, expect, it, vi } from 'vitest'
import { debianSources, signedByDebian } from '../../../src/os/image/apt-sources.ts'

const places = (...mirrors: string[]): readonly string[] =>
  debianSources('trixie', mirrors).map((line) => line.split(' ').slice(1, 3).join(' '))

beforeEach(() => void vi.stubEnv('MUSTER_DEBIAN_MIRROR', ''))

it('replaces each archive separately, and prefers the flag to the variable', () => {
  const [release, updates, security] = places()
  expect(security).toMatch(/debian-security trixie-security$/)
  vi.stubEnv('MUSTER_DEBIAN_MIRROR', 'http://a.invalid/d')
  expect(places()).toEqual(['http://a.invalid/d trixie', 'http://a.invalid/d trixie-updates', security])
  expect(places('http://b.invalid/security')).toEqual([
    release,
    updates,
    'http://b.invalid/security trixie-security',
  ])
})

it('takes whole lines as they are, and refuses anything else', () => {
  const line = 'deb [signed-by=/own.gpg] http://a.invalid/d trixie main'
  expect(debianSources('trixie', [line]).map(signedByDebian)).toEqual([line])
  expect(() => places('a.invalid')).toThrow('a.invalid')
})
