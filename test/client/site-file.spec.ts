// Proves that the configuration from a backup gives new machines nothing that the site had revoked.
import { expect, it } from 'vitest'
import { voucherFor } from '../../src/client/admission.ts'
import { newNetwork, newOperatorKey } from '../../src/client/operator.ts'
import { forNewSite } from '../../src/client/recovery/site-file.ts'
import { tokenOf, tokenPrimitives } from '../../src/components/keys.ts'
import { formatToken } from '../../src/core/token/text.ts'
import { tokenIn, withValue } from '../../src/os/site-config/later-token.ts'

const [own, other] = [newOperatorKey(), newOperatorKey()]
const network = newNetwork({ name: 'site', bootstrap: { mode: 'expect', expect: 3 } })
const first = { ...tokenOf(network.token), operatorKey: own.publicKey }
const token = formatToken(first, tokenPrimitives)
const voucher = await voucherFor({ open: async () => own }, { token }, 3, new Date('2099-01-01'))
const text = `#cloud-config\nmuster:\n  token: ${token} # ours\n  voucher: ${voucher}\n`

function printed(changes: object, from = text) {
  const warnings: string[] = []
  const site = { access: { secret: '' }, key: own, machines: undefined, ...changes }
  const file = forNewSite(from, site, { warn: (code) => void warnings.push(code) })
  expect(file.replace(/muster\d-\S+/, token).replace(/muster-voucher\S+/, voucher)).toBe(text)
  return { file, token: tokenIn(file), warnings }
}

it('keeps a token that is still valid', () => {
  expect(printed({})).toMatchObject({ file: text, warnings: [] })
})

it('names the key at hand, which also signs the voucher', () => {
  const { file, ...rest } = printed({ key: other })
  expect(rest).toEqual({
    token: { ...first, operatorKey: other.publicKey },
    warnings: ['token-key-removed', 'not-token-key'],
  })
  expect(printed({ key: other }, file)).toMatchObject({ file, warnings: [] })
})

it.each([{ access: { secret: 'ab'.repeat(32) } }, { isExposed: true }])(
  'replaces a secret that is not safe: %j',
  (site) => {
    const { token: next, warnings } = printed(site)
    expect(next!.secret).not.toEqual(first.secret)
    expect(warnings).toEqual(['token-rotated'])
  },
)

it('replaces a token that spans several lines', () => {
  const folded = text.replace(token, `"${token.slice(0, 40)}\\\n    ${token.slice(40)}"`)
  expect(withValue(folded, token, 'new')).toBe(text.replace(token, '"new"'))
})

it('enlarges a voucher that is too small for the machines', () => {
  expect(printed({ machines: 4 }).file).not.toContain(voucher)
})

it('expects the machines that are at hand', () => {
  expect(printed({ machines: 1 }).token).toEqual({ ...first, bootstrap: { mode: 'expect', expect: 1 } })
})
