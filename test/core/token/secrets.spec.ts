// Proves with which secret an agent starts: the newest one that it was told, unless the site's file has another token.
import { describe, expect, it } from 'vitest'
import { secretsAtStart, withSecret } from '../../../src/core/token/secrets.ts'

const [founding, second, third] = ['aa', 'bb', 'cc'].map((byte) => byte.repeat(32)) as [
  string,
  string,
  string,
]

describe('the secrets at the start', () => {
  it('are that of the token alone on an empty disk', () => {
    expect(secretsAtStart(undefined, founding)).toEqual([founding])
  })

  it('are those on the disk if the token has any of them: its file may be older', () => {
    for (const token of [founding, second]) {
      expect(secretsAtStart({ secrets: [second, founding] }, token)).toEqual([second, founding])
    }
  })

  it('include that of the replaced file only if none is on the disk', () => {
    expect(secretsAtStart(undefined, founding, second)).toEqual([founding, second])
    expect(secretsAtStart({ secrets: [third, founding] }, founding, second)).toEqual([third, founding])
  })

  it('begin with that of a token that is new here', () => {
    expect(secretsAtStart({ secrets: [second, founding] }, third)).toEqual([third, second, founding])
  })

  it('end with that of a rolled-out file, which may be older than the node', () => {
    expect(secretsAtStart({ secrets: [second] }, founding, second, true)).toEqual([second, founding])
  })

  it('are read from a later release too, but not if they are damaged', () => {
    expect(secretsAtStart({ secrets: [second], since: 7 }, second)).toEqual([second])
    for (const secrets of [undefined, 'bb', ['bb'], [7]]) {
      expect(() => secretsAtStart({ secrets }, founding)).toThrow('malformed at .secrets')
    }
  })

  it('can be read again however often the operator changed them', () => {
    const all = Array.from({ length: 100 }, (_, index) => index.toString(16).padStart(64, '0'))
    const kept = all.reduce<readonly string[]>((former, secret) => withSecret(secret, former), [])
    expect(secretsAtStart({ secrets: kept }, all.at(-1) ?? '')).toEqual(kept)
    expect(secretsAtStart({ secrets: kept }, founding)[0]).toBe(founding)
  })
})
