// Proves that the configuration from a backup gives new machines nothing that the site had revoked.
import { expect, it } from 'vitest'
import { tokenOf } from '../../src/client/admission.ts'
import { newNetwork, newOperatorKey } from '../../src/client/operator.ts'
import { forNewSite } from '../../src/client/recovery/site-file.ts'
import { tokenIn, withToken } from '../../src/site-config/site-config.ts'

const { token } = newNetwork({ name: 'site', bootstrap: { mode: 'expect', expect: 3 } })
const first = tokenOf(token)
const { publicKey } = newOperatorKey()
const text = `#cloud-config\nmuster:\n  token: ${token} # ours\n`

function printed(changes: object, machines?: number) {
  const warnings: string[] = []
  const access = { operators: [first.operatorKey, publicKey], secret: '', ...changes }
  const file = forNewSite(text, { access, publicKey, machines }, { warn: (code) => void warnings.push(code) })
  expect(file.replace(/muster\d-\S+/, token)).toBe(text)
  return { token: tokenIn(file), warnings }
}

it('keeps a token that is still valid', () => {
  expect(printed({})).toEqual({ token: first, warnings: [] })
})

it('replaces a key that was removed', () => {
  expect(printed({ operators: [publicKey] })).toEqual({
    token: { ...first, operatorKey: publicKey },
    warnings: ['token-key-removed'],
  })
})

it('replaces a secret that was rotated', () => {
  const { token: next, warnings } = printed({ secret: 'ab'.repeat(32) })
  expect(next!.secret).not.toEqual(first.secret)
  expect(warnings).toEqual(['token-rotated'])
})

it('replaces a token that spans several lines', () => {
  const folded = text.replace(token, `"${token.slice(0, 40)}\\\n    ${token.slice(40)}"`)
  expect(withToken(folded, 'new')).toBe(text.replace(token, '"new"'))
})

it('expects the machines that are at hand', () => {
  expect(printed({}, 1).token).toEqual({ ...first, bootstrap: { mode: 'expect', expect: 1 } })
})
