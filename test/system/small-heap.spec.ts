// Proves that the buffers of a stream are freed early. Another Node may ignore the flags that do it.
import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'

it('keeps few used buffers', () => {
  const program = `
    const { keepHeapSmall } = await import('${new URL('../../src/system/small-heap.ts', import.meta.url).href}')
    keepHeapSmall()
    await using zeroes = await (await import('node:fs/promises')).open('/dev/zero')
    let most = 0
    for (let round = 0; round < 120; round++) {
      await zeroes.read(Buffer.alloc(2 ** 20))
      most = Math.max(most, process.memoryUsage().arrayBuffers)
    }
    console.log(most / 2 ** 20)`
  const mebibytes = execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    encoding: 'utf8',
  })
  expect(Number(mebibytes)).toBeLessThan(40)
})
