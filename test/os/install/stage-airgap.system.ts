// Proves that k3s gets the container images of a staged OS image, from a real squashfs in the middle of a disk.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { stageAirgap } from '../../../src/os/install/stage-airgap.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'

it('copies the archives that have changed, in place of those of an aborted rollout', async () => {
  const root = mkdtempSync(join(tmpdir(), 'muster-airgap-'))
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', root])
  onTestFinished(() => {
    execFileSync('umount', ['--lazy', root])
    rmSync(root, { recursive: true })
  })
  const write = (path: string, content: string | Buffer): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), content)
  }
  const images = 'var/lib/rancher/k3s/agent/images'
  for (const name of ['own.tar', 'muster-staged-aborted.tar']) write(`${images}/${name}`, '')
  for (const top of ['old/..', 'new']) {
    write(`${top}/usr/lib/muster/airgap/k3s.tar.zst`, top)
    write(`${top}/usr/lib/muster/airgap/shop.tar`, 'unchanged')
  }
  const stage = async (path: string): Promise<void> => {
    execFileSync('mksquashfs', ['new', 'slot', '-noappend', '-quiet'], { cwd: root })
    const slot = readFileSync(join(root, 'slot'))
    const bytes = Buffer.concat([Buffer.alloc(8_192), slot])
    write(path, bytes)
    const disk = { path: join(root, path), read: async (at: number) => bytes.subarray(at) }
    await stageAirgap({ run: createInstaller().run, root, disk }, { offset: 8_192, bytes: slot.length })
  }

  await stage('disk')
  expect(readdirSync(join(root, images))).toEqual(['muster-staged-k3s.tar.zst', 'own.tar'])
  expect(readFileSync(join(root, images, 'muster-staged-k3s.tar.zst'), 'utf8')).toBe('new')

  write('new/usr/lib/muster/airgap/large.tar', Buffer.alloc(2 ** 20))
  await expect(stage('other-disk')).rejects.toThrow('too little free space for large.tar')
  expect(readFileSync('/proc/self/mountinfo', 'utf8')).not.toContain('muster-slot-')
})
