// Proves who may come in: whom a ban, a former secret and membership admit together.
import { describe, expect, it } from 'vitest'
import { ConnectionGater } from '../../../src/adapters/libp2p/connection-gater.ts'
import { secretNamed } from '../../support/ports/network-suite.ts'
import { keysOf } from './keys.ts'

const secrets = (...names: readonly string[]) => names.map(secretNamed)
const protocolOf = (name: string): string => keysOf(secretNamed(name)).noiseProtocol

function doorkeeper(): ConnectionGater {
  const gater = new ConnectionGater({ secrets: secrets('one-2', 'one'), keysOf: (secret) => keysOf(secret) })
  gater.setAccessList({ banned: ['thief', 'traitor'], members: ['member', 'traitor'] })
  return gater
}

describe('the gater', () => {
  it.each([
    ['a member with the present secret', 'member', 'one-2', undefined],
    ['a member with a former one', 'member', 'one', undefined],
    ['a member whose link is older than all secrets', 'member', 'one-0', undefined],
    ['a newcomer with the present secret', 'newcomer', 'one-2', undefined],
    ['a newcomer with a former one', 'newcomer', 'one', 'old one'],
    ['a newcomer whose link is older than all secrets', 'newcomer', 'one-0', 'old one'],
    ['a banned machine with the present secret', 'thief', 'one-2', 'banned'],
    ['a banned member', 'traitor', 'one-2', 'banned'],
  ])('for %s', (_, peer, secret, refusal) => {
    const found = doorkeeper().refusal(peer, protocolOf(secret))
    if (refusal === undefined) expect(found).toBeUndefined()
    else expect(found).toEqual({ code: 'NotAdmitted', detail: expect.stringContaining(refusal) })
  })

  it('says whether anything has changed', () => {
    const gater = doorkeeper()
    expect(gater.setAccessList({ banned: ['thief', 'traitor'], members: ['member', 'traitor'] })).toBe(false)
    expect(gater.setAccessList({ banned: ['thief', 'traitor'], members: ['member', 'other'] })).toBe(true)
    expect(gater.setSecrets(secrets('one-2', 'one'))).toBe(false)
    expect(gater.setSecrets(secrets('one', 'one-2'))).toBe(true)
    expect(gater.setSecrets(secrets('one'))).toBe(true)
  })

  it('understands an ended secret, to say why it opens no link', () => {
    const gater = doorkeeper()
    gater.setSecrets(secrets('one-2'))
    expect(gater.keys.map(({ noiseProtocol }) => noiseProtocol)).toEqual(['one-2', 'one'].map(protocolOf))
    for (const peer of ['member', 'newcomer'])
      expect(gater.refusalOfNewLink(peer, protocolOf('one'))?.detail).toContain('old one')
    expect(gater.refusalOfNewLink('member', protocolOf('one-2'))).toBeUndefined()
  })

  it('asks for the proof of the secret that a connection began with', () => {
    const gater = doorkeeper()
    for (const name of ['one', 'one-2']) {
      expect(gater.admissionKey(protocolOf(name))).toEqual(keysOf(secretNamed(name)).admissionKey)
    }
  })
})
