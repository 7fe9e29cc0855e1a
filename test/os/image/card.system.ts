// Proves that a card image becomes an installed disk, that bad input changes nothing, and that the initrd counts tries as
// systemd-boot does.
import { execFileSync, spawnSync } from 'node:child_process'
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { newNetwork } from '../../../src/client/operator.ts'
import { writeCard } from '../../../src/os/image/card/write-card.ts'
import { findInstallation } from '../../../src/os/install/inspect.ts'
import { cardPartitions } from '../../../src/os/model/card.ts'
import { countedDown } from '../../../src/os/model/entry-name.ts'
import { systemPaths } from '../../../src/os/model/layout.ts'
import { createInstaller } from '../../../src/os/wiring/installer.ts'
import { readAt } from '../../../src/system/read-at.ts'
import { muster } from '../../cli/fake-agent.ts'
import { fakeImage } from '../install/support/fake-image.ts'
import { imageKeyPem, writeImage } from '../registry/mock.ts'

let root = ''
const at = (path: string): string => join(root, path)
const lacks = (...programs: string[]): boolean =>
  programs.some((name) => spawnSync('which', [name]).status !== 0)
beforeEach(() => void (root = mkdtempSync(join(tmpdir(), 'muster-card-'))))
afterEach(() => rmSync(root, { recursive: true }))

describe.skipIf(lacks('mkfs.vfat', 'mcopy', 'mke2fs'))(
  'a card (needs dosfstools, mtools and e2fsprogs)',
  () => {
    const image = fakeImage({ version: '1', architecture: 'aarch64' })
    const { manifest } = image
    const [, , setup] = cardPartitions(manifest)!
    const { token } = newNetwork({ name: 'pi' })
    const site = `#cloud-config\nmuster:\n  token: ${token}\n  bootstrap: { expect: 1 }\n`
    const setUp = () => muster(['machine', 'setup-card', at('MUSTER'), at('card'), '--root', root])

    async function flash(config: string | undefined, gibibytes = 4): Promise<void> {
      await writeCard(at('card'), {
        image: writeImage(root, image),
        manifest,
        firmware: new Map(),
        config,
        epochSeconds: 1_700_000_000,
      })
      truncateSync(at('card'), gibibytes * 2 ** 30)
      for (const path of ['MUSTER', systemPaths.imageKeys]) mkdirSync(at(path), { recursive: true })
      writeFileSync(at(`${systemPaths.imageKeys}/image.pem`), imageKeyPem)
      execFileSync('mcopy', ['-s', '-i', `${at('card')}@@${setup.offset}`, '::/*', at('MUSTER')])
    }

    function hasToken(): boolean {
      const file = openSync(at('card'), 'r')
      const bytes = readAt(file, setup.offset, setup.bytes)!
      closeSync(file)
      return bytes.includes(token)
    }

    it('becomes an installed disk once, without the token on FAT', async () => {
      await flash(site)
      expect([hasToken(), statSync(at('card')).mode & 0o777]).toEqual([true, 0o600])
      expect(await setUp()).toMatchObject({ code: 0 })
      const disk = await createInstaller().openDisk(at('card'), 'read')
      const found = await findInstallation(disk)
      await disk.close()
      expect(found).toMatchObject({
        receipt: { imageId: manifest.imageId },
      })
      expect(hasToken()).toBe(false)
      expect((await setUp()).stderr).toContain('ERR_CARD')
    }, 120_000)

    it.each([
      ['ERR_CARD', undefined, 4],
      ['ERR_CONFIG_INVALID', '#cloud-config\nmuster: { token: wrong }\n', 4],
      ['has no token', '#cloud-config\nhostname: pi\n', 4],
      ['built without --wifi', `${site}wifi: { ssid: shop, password: long-enough, country: DE }\n`, 4],
      ['ERR_ENCRYPTION', `${site}install: { encrypt: tpm }\n`, 4],
      ['ERR_DISK_TOO_SMALL', site, 2],
    ])('is not written to after %s', async (code, config, gibibytes) => {
      await flash(config, gibibytes)
      const before = statSync(at('card')).mtimeMs
      expect((await setUp()).stderr).toContain(code)
      expect(statSync(at('card')).mtimeMs).toBe(before)
    })
  },
)

it.each(['--arch=amd64', '--kernel=cloud', '--debian=12', '--secure-boot=keys'])(
  'no card is built with %s',
  async (flag) => {
    expect((await muster(['image', 'build', '--board', 'rpi4', flag])).stderr).toContain(
      'a Raspberry Pi cannot boot',
    )
  },
)

describe.skipIf(lacks('busybox'))('counting in the initrd (needs busybox)', () => {
  const script = new URL('../../../src/os/image/initrd/count.sh', import.meta.url).pathname
  const sector = (): string => readFileSync(at('disk'), 'latin1').replaceAll('\0', '')

  /** Boots the image of the first entry, and returns the names afterwards. */
  function boot(entries: readonly string[], counter?: string): readonly string[] {
    mkdirSync(at('EFI/Linux'), { recursive: true })
    for (const [index, name] of entries.entries())
      writeFileSync(at(`EFI/Linux/${name}`), `muster.mode=installed muster.root=${index} `)
    if (counter !== undefined) writeFileSync(at('boot.scr'), '')
    writeFileSync(at('disk'), '\0'.repeat(1_024 * 512) + (counter ?? ''))
    execFileSync('busybox', ['sh', script, root, at('disk'), '0'])
    return readdirSync(at('EFI/Linux')).toSorted()
  }

  it.each(['+3', '+2-1', '+1-3', '+0-3', ''])(
    'renames muster_2-rc1%s.efi as the loader would, and nothing else',
    (tries) => {
      const name = `muster_2-rc1${tries}.efi`
      expect(boot([name, 'muster_3+3.efi'])).toEqual([countedDown(name) ?? name, 'muster_3+3.efi'])
      expect(sector()).toBe('')
    },
  )

  it.each([
    ['xx', '+2-1'],
    ['fallback', '+0-3'],
  ])("after U-Boot's count %s, the other image has %s", (count, tries) => {
    expect(boot(['muster_1.efi', 'muster_2+2-1.efi'], `muster_boots=${count}\n`)).toEqual([
      'muster_1.efi',
      `muster_2${tries}.efi`,
    ])
    expect(sector()).toBe('muster_entries=muster_2.efi muster_1.efi\n')
  })
})
