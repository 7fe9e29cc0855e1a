// Proves how the double behaves under a wrong clock, which libfaketime gives it.
import { X509Certificate } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { timeFactor } from '../../test/support/time-factor.ts'
import { ensureAuthorities } from './certificates.ts'
import { faketimeEnvironment, hasFaketime } from './faketime.ts'
import { missingTools, password, Site, until } from './harness.ts'
import { read, write } from './process.ts'
import { servingCopy } from './serving.ts'

const can = missingTools === '' && hasFaketime
const longMs = 60_000 * timeFactor

function daysUntilStart(certificate: string | undefined): number {
  return (new X509Certificate(certificate ?? '').validFromDate.getTime() - Date.now()) / (24 * 3_600_000)
}

describe.skipIf(!can)(`a wrong clock${can ? '' : ' (NOT RUN: etcd or libfaketime missing)'}`, () => {
  it('exits if the clock is before 1980', async () => {
    await using site = new Site()
    const host = site.host('early')
    host.environment = { ...faketimeEnvironment, FAKETIME: '@1970-01-02 00:00:00' }
    host.start('server', '--cluster-init', '--token', password)
    expect(await host.ended()).toBe(1)
    expect(host.output).toContain("server time isn't set properly")
  })

  it(
    'keeps a leaf that is not valid yet, and prefers the Secret to a certificate that it has just made',
    async () => {
      await using site = new Site()
      const host = site.host('ahead')
      const tls = join(host.data, 'server/tls')
      ensureAuthorities(tls)
      host.environment = { ...faketimeEnvironment, FAKETIME: '+730d' }
      host.start('server', '--cluster-init', '--token', password)
      await host.says('Node ahead registered')
      await host.stop()
      const ahead = servingCopy(tls)?.certificate
      expect(daysUntilStart(ahead)).toBeCloseTo(730 - 1 / 24, 2)

      host.environment = {}
      rmSync(join(tls, 'client-admin.crt'))
      write(join(tls, 'dynamic-cert-regenerate'), '')
      host.start('server', '--token', password)
      await host.says('k3s is up and running')
      expect(daysUntilStart(read(join(tls, 'client-admin.crt')))).toBeLessThan(0)
      expect(daysUntilStart(read(join(tls, 'serving-kube-apiserver.crt')))).toBeGreaterThan(729)
      expect(read(join(tls, 'dynamic-cert-regenerate'))).toBeUndefined()
      await until(
        'the copy is that of the Secret again',
        () => servingCopy(tls)?.certificate === ahead,
        () => host.output,
      )
      await expect(host.api('/readyz')).rejects.toThrow('certificate is not yet valid')
    },
    longMs,
  )
})
