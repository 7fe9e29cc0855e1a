// Proves that an agent loads the code for age, compression, S3 and optional features only when it needs it.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'

it('no static import leads from the agent to age, zlib, S3 or an optional feature', () => {
  const loaded = new Set([fileURLToPath(new URL('../../../src/agent/main.ts', import.meta.url))])
  for (const file of loaded) {
    if (!file.startsWith('/')) continue
    const imports = readFileSync(file, 'utf8').matchAll(
      /^(?:import|export) (?!type )[\w\s{},*]+ from '(.+)'/gm,
    )
    for (const [, name = ''] of imports) loaded.add(name.startsWith('.') ? join(dirname(file), name) : name)
  }
  const matching = (pattern: RegExp): readonly string[] => [...loaded].filter((name) => pattern.test(name))
  expect(matching(/adapters\/backups\/store\.ts$/)).toHaveLength(1)
  expect(matching(/^(age-encryption|node:zlib|@noble)|\/s3\.ts$/)).toEqual([])
  expect(
    matching(
      /api-address\/|virtual-ip\/|dns-packet|features\/(fleet|manifests|metrics|witness|alerts\/alerter)|os\/netboot|channel-poller/,
    ),
  ).toEqual([])
})
