// Proves that a command under sudo leaves the user's files theirs, and that root takes no other user's site folder.
import { chownSync, lchownSync, mkdtempDisposableSync, statSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { mergeKubeconfig } from '../../src/client/merge-kubeconfig.ts'
import { muster } from '../cli/fake-agent.ts'

const user = 65_534

it("the kubeconfig stays the user's", async () => {
  using home = mkdtempDisposableSync(join(tmpdir(), 'muster-sudo-'))
  chownSync(home.path, user, user)
  const merged = await mergeKubeconfig(
    '{}',
    { name: 'shop', networkId: 'aa' },
    { HOME: home.path, SUDO_UID: String(user) },
  )
  expect(statSync(merged.path).uid).toBe(user)
})

it("another user's folder counts only under their sudo, and stays theirs", async () => {
  using home = mkdtempDisposableSync(join(tmpdir(), 'muster-sudo-'))
  const site = new SiteFolder(join(home.path, 'shop'))
  await muster(['init', site.directory, '--machines', '3', '--ssh-key', 'none'])
  const link = join(home.path, 'muster-site.json')
  symlinkSync(site.path('config'), link)
  for (const path of [site.directory, site.path('settings'), link]) lchownSync(path, user, user)
  expect(SiteFolder.around(site.directory)).toBeUndefined()
  vi.stubEnv('SUDO_UID', String(user))
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(SiteFolder.around(site.directory)).toEqual(site)
  await site.changeSettings({ k3s: 'none' })
  expect(statSync(site.path('settings')).uid).toBe(user)
})
