// Proves that a machine that cannot run pods gets one error that says what to do.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { createLab } from '../../src/lab/lab.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

it('refuses pods to an ordinary user', async () => {
  vi.spyOn(process, 'getuid').mockReturnValue(1_000)
  await expect(createLab({ pods: true })).rejects.toThrow('running pods requires root')
})

it('names the packages if micromamba is missing, and leaves nothing in the cache', async () => {
  const cache = mkdtempSync(join(tmpdir(), 'muster-cache-'))
  onTestFinished(() => rmSync(cache, { recursive: true }))
  vi.stubEnv('XDG_CACHE_HOME', cache)
  vi.stubEnv('PATH', cache)
  await expect(providePodTools(() => undefined)).rejects.toMatchObject({
    code: 'ERR_LAB_KUBERNETES',
    message: expect.stringContaining('micromamba is not in the PATH'),
    hint: expect.stringContaining('kubernetes-server='),
  })
  expect(readdirSync(join(cache, 'muster'))).toEqual([])
})
