// Proves that npm has no reason to warn of Node 20, with which the manual lets a user install the package.
import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

it('neither the package nor what it installs demands a newer Node', () => {
  const { packages } = JSON.parse(
    readFileSync(new URL('../../package-lock.json', import.meta.url), 'utf8'),
  ) as {
    packages: Record<string, { dev?: boolean; engines?: { node?: string } }>
  }
  const demanding = Object.entries(packages).filter(
    ([, { dev, engines }]) => dev !== true && Number(/\d+/.exec(engines?.node ?? '')?.[0]) > 20,
  )
  expect(demanding.map(([path]) => path || 'muster')).toEqual([])
})
