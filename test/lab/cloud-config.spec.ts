// Proves that a lab's file means what the lab was asked for, and what is left of it for somebody who found the token.
import { expect, it } from 'vitest'
import { newNetwork } from '../../src/client/operator.ts'
import { newVoucher } from '../../src/components/vouchers.ts'
import { readConfig } from '../../src/config/index.ts'
import { labCloudConfig, withTokenAlone } from '../../src/lab/cloud-config.ts'

const { token, operatorKey } = newNetwork({ name: 'lab' })
const voucher = newVoucher({
  networkId: '0'.repeat(64),
  machines: 200,
  until: new Date('2100-01-01'),
  operator: operatorKey.privateKeyText,
})
const wishes = { token, expect: 3, controlPlane: 3, mdns: false, peers: ['10.77.0.1'] }

it.each([
  ['open', {}],
  ['approve', { admission: 'approve' }],
  ['voucher', { voucher }],
] as const)('admission: %s', (admission, access) => {
  const text = labCloudConfig({ ...wishes, ...access })
  const read = (content: string): ReturnType<typeof readConfig> =>
    readConfig([{ path: 'config.yaml', text: content }], 'agent')
  const { config, diagnostics } = read(text)
  expect(diagnostics).toEqual([])
  expect(config).toMatchObject({ token, admission })
  const alone = read(withTokenAlone(text))
  expect(alone.diagnostics).toEqual([])
  expect(alone.config).toEqual({
    ...config,
    admission: 'open',
    voucher: undefined,
    saidBy: expect.anything(),
  })
})
