import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { cryptTable } from '../../../src/os/model/crypt-table.ts'
import { luksHeaderBytes } from '../../../src/os/model/layout.ts'

it('is the table with which the initrd unlocks a volume', () => {
  const script = readFileSync(new URL('../../../src/os/image/initrd/unlock.sh', import.meta.url), 'utf8')
  const table = /echo "(0 \$sectors crypt .*)"/.exec(script)?.[1]?.replace('$sectors', '2048')
  expect(cryptTable('/dev/$2', { offset: luksHeaderBytes, bytes: 2 ** 20 }, '$3')).toBe(`${table}\n`)
})
