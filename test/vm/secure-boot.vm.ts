// Proves the life of one machine with Secure Boot and a TPM, under real firmware, loader and kernel. Each step goes on from the
// one before. The policy in all its cases, and power cuts, are in test/os/secure.
//
// With MUSTER_TEST_KEEP_LAB=1, the machine stays for the next run, so that `-t` can repeat a step.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash, createPrivateKey, X509Certificate } from 'node:crypto'
import { copyFileSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { hasPower, vmHome } from '../../src/lab/vm/state.ts'
import { addMachine } from '../../src/lab/vm/up.ts'
import { createVmLab, openVmLab, type VmLab } from '../../src/lab/vm/vm-lab.ts'
import { injectConfig } from '../../src/os/image/inject.ts'
import { readTable, regionOf } from '../../src/os/install/read-table.ts'
import { readRegion } from '../../src/os/install/stages.ts'
import { partitionNames } from '../../src/os/model/layout.ts'
import { sectionContent } from '../../src/os/model/pe.ts'
import { certificateList, keyVendors, signUpdate } from '../../src/os/secure/firmware-keys.ts'
import { createInstaller } from '../../src/os/wiring/installer.ts'
import { reapAfterThisProcess } from '../support/reaper.ts'
import { watchConsole } from './support/console.ts'
import { isoOf, keysOf, type VariantName, versionOf } from './support/images.ts'
import { mustExec, patienceMs, reached, vmExec, vmStatuses, vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { readSlots, restart, runningVersion, upgrade, withMedia } from './support/slots.ts'

const name = 'secure'
const isKept = process.env['MUSTER_TEST_KEEP_LAB'] === '1'
const password = 'a-password-of-the-site'
const planted = 'text in a volume of a pod'
const withoutK3s = 'muster: {k3s: {enabled: false}}'
const isGood = /muster health: this (?:boot is|image is known to be) good/
const isUnlocked = /disk unlocked \(tpm\)/

let lab: VmLab
let dismiss = (): void => undefined
const shell = (script: string): Promise<string> =>
  answers().then(() => mustExec(lab, 'm1', ['sh', '-ec', script]))
const inLab = (file: string): string => join(lab.state.directory, file)
const imageOf = (variant: VariantName): string => join(dirname(isoOf(variant)), 'image')
const muster = (...words: readonly string[]): string =>
  execFileSync(process.execPath, ['src/cli/main.ts', ...words], { encoding: 'utf8', stdio: 'pipe' })

describe.skipIf(isSkipped)(`a machine with Secure Boot and a TPM${skipNote}`, () => {
  beforeAll(async () => {
    if (isKept && vmHome.load(name) !== undefined) return void (lab = openVmLab(name))
    if (!isKept) dismiss = reapAfterThisProcess(vmHome.directoryOf(name))
    const more = `write_files:\n  - {path: /etc/secret, permissions: '0600', content: ${password}}\n`
    const inject = async (iso: string, config: string): Promise<void> => injectConfig(iso, config)
    lab = await createVmLab({ name, nodes: 1, iso: isoOf('signed'), secureBoot: true, more, inject })
  })
  afterAll(async () => {
    if (!isKept) await lab.down()
    dismiss()
  })

  it('enrols the keys, installs itself encrypted, and becomes a cluster', async () => {
    await vmUntil(lab, 'the first boot is good', 600, () => isGood.test(lab.console('m1')) || undefined)
    await reached(lab, 'ready', 240)
    expect(lab.console('m1')).toMatch(isUnlocked)
    expect(await shell('muster machine status')).toMatch(
      /secure boot on\ntpm +2\.0\nencryption +LUKS2, unlocked by the TPM/,
    )
    expect(await shell('muster status --all -o wide')).toContain('Secure Boot on, TPM 2.0, encrypted')
    expect(await shell('muster get conditions')).toMatch(/DiskEncrypted +true +Sealed/i)
    expect(await shell('grep -ao "Microsoft [A-Za-z ]*UEFI CA 20.." /sys/firmware/efi/efivars/db-*')).toMatch(
      /ROM/,
    )
    await shell(`echo ${planted} >/opt/local-path-provisioner/text; sync`)
  })

  it('is joined by a second encrypted machine, which has its recovery key while it is silent', async () => {
    const second = await addMachine(name)
    await vmUntil(lab, 'its first boot is good', 600, () => isGood.test(lab.console(second)) || undefined)
    await reached(lab, 'ready', 240)
    expect(lab.console(second)).toMatch(isUnlocked)
    const [host, key] = (await shell('hostname; cat /config/keys/recovery')).trim().split('\n')
    const isKeptThere = `grep -q ${(await vmStatuses(lab)).get('m1')!.nodeId} /var/lib/muster/recovery-keys.json`
    await vmUntil(lab, 'it keeps the key', 60, () =>
      mustExec(lab, second, ['sh', '-c', isKeptThere]).catch(() => undefined),
    )
    await lab.pause('m1')
    const script = `umask 077; cat >/run/operator.key; muster recovery-key ${host} --operator-key /run/operator.key`
    const input = readFileSync(inLab('operator.key'), 'utf8')
    const asked = await vmExec(lab, second, ['sh', '-ec', script], { input })
    await lab.resume('m1')
    await lab.cut(second)
    expect(asked).toMatchObject({ code: 0, stdout: `${key}\n` })
  })

  it('goes on without k3s, which would only slow down its boots', async () => {
    await shell(`echo '${withoutK3s}' | tee /etc/muster/90.yaml >/config/cloud-config/90.yaml
systemctl restart muster`)
    const state = (): Promise<string> => shell('systemctl is-active k3s || true')
    await expect.poll(state, { timeout: patienceMs(lab, 60), interval: 5_000 }).toBe('inactive\n')
  })

  it('cannot unseal while it runs, gives no shell without a password, and has a recovery key for cryptsetup', async () => {
    expect(await tryToUnseal('signed', 'vda5')).toContain('(PCR 11)')
    const rescue =
      'echo id | timeout 20 script -qec "/usr/lib/systemd/systemd-sulogin-shell rescue" /dev/null || true'
    expect(await shell(rescue)).toContain('root account is locked')
    const input = readFileSync(inLab('operator.key'), 'utf8')
    const script = `umask 077; cat >/run/operator.key
muster recovery-key $(hostname) --operator-key /run/operator.key | tr -d '\\n' >/run/recovery; rm /run/operator.key
fsfreeze --freeze /persist; fsfreeze --unfreeze /persist
cryptsetup open --readonly --key-file /run/recovery $(losetup -rf --show /dev/vda6) copy
mkdir /run/copy; mount -t xfs -o ro,norecovery,nouuid /dev/mapper/copy /run/copy
cat /run/copy/opt/local-path-provisioner/text; umount /run/copy; cryptsetup close copy; losetup -D`
    expect(await vmExec(lab, 'm1', ['sh', '-ec', script], { input })).toMatchObject({
      stdout: `${planted}\n`,
    })
  })

  it('refuses an image of another signer before a byte is written', async () => {
    await switchOn()
    const before = await digestOfImages()
    const { code, said } = await upgrade(lab, 'm1', 'signed-by-stranger')
    expect([code, said]).toEqual([
      1,
      expect.stringMatching(/not in the firmware's db.*ERR_IMAGE_SECURE_BOOT/s),
    ])
    await shell('umount /run/upgrade; sync')
    expect(await digestOfImages()).toBe(before)
  })

  it('is upgraded to an image with new keys', async () => {
    const staged = await upgrade(lab, 'm1', 'signed-next')
    expect(staged).toMatchObject({ code: 0, said: expect.stringContaining('trusting the new key') })
    const said = await reboot(isGood)
    expect(said).toMatch(isUnlocked)
    expect(said).toContain('the previous Secure Boot key stays trusted')
    await answers()
    const renewal = 'muster upgrade --recovery --source dir:/run/upgrade/muster'
    expect(await withMedia(lab, 'm1', 'signed-next', renewal)).toMatchObject({ code: 0 })
  })

  it('falls back from a bad image, and then drops the previous keys', async () => {
    expect(await upgrade(lab, 'm1', 'signed-panics')).toMatchObject({ code: 0 })
    const said = await reboot(isGood)
    expect(said.match(/Kernel panic - not syncing/g)).toHaveLength(3)
    expect(said.match(new RegExp(isUnlocked, 'g'))).toHaveLength(4)
    expect(said).toContain('the previous Secure Boot keys are removed')
    await answers()
    expect(runningVersion(await readSlots(lab, 'm1'))).toBe(versionOf('signed-next'))
    const lists = Buffer.from(
      await shell('cd /sys/firmware/efi/efivars; cat PK-* KEK-* db-* | base64'),
      'base64',
    )
    const holds = (keys: 'owner' | 'next'): boolean[] =>
      ['PK', 'KEK', 'db'].map((key) => lists.includes(readFileSync(join(keysOf(keys), `${key}.cer`))))
    expect([holds('owner'), holds('next')]).toEqual([Array(3).fill(false), Array(3).fill(true)])
  })

  it('starts its recovery system', async () => {
    await shell('bootctl set-oneshot muster-recovery.efi')
    const said = await reboot(/the recovery system is running|disk is locked/)
    expect(said).toMatch(isUnlocked)
    const files = await vmUntil(lab, 'the recovery answers', 120, () =>
      shell('cat /etc/secret').catch(() => undefined),
    )
    expect(files).toBe(password)
    expect(await shell('blkid -o value -s LABEL /dev/mapper/muster-persistent')).toBe('muster-data\n')
  })

  it('has no secret on its raw disk', async () => {
    const keys = (await shell('cd /config/keys; cat muster-* recovery; sed -n 3p /config/ssh/*key'))
      .trim()
      .split('\n')
    const token = /token: (\S+)/.exec(readFileSync(inLab('config.yaml'), 'utf8'))![1]!
    const search = (texts: readonly string[]): number | null =>
      spawnSync('grep', ['-qF', ...texts.flatMap((text) => ['-e', text]), lab.paths('m1').disk], {
        env: { LC_ALL: 'C' },
      }).status
    expect(keys).toHaveLength(4)
    expect(search(['muster-receipt'])).toBe(0)
    expect(
      search([token, password, planted, 'BEGIN OPENSSH PRIVATE KEY', 'BEGIN EC PRIVATE KEY', ...keys]),
    ).toBe(1)
  })

  it('says that PCR 7 has changed, opens with its recovery key, and needs no one at the next boot', async () => {
    await revokeStranger()
    const watch = watchConsole(lab, 'm1')
    const screen = await reboot(/Recovery key:/)
    expect(screen).toContain('locked: the keys or revocations of Secure Boot have changed (PCR 7)')
    const code = /Code for the operator key \w{12}:\n(.*\n.*)/.exec(screen)![1]!
    const key = muster('recovery-key', '--code', code, '--operator-key', inLab('operator.key')).trim()
    await lab.type('m1', key)
    const said = await watch(isGood)
    expect(said).toContain('the disk is sealed to the TPM again')
    expect(said).not.toContain(key)
    expect(await reboot(/disk unlocked|disk is locked/)).toMatch(isUnlocked)
  })

  it('opens nothing with a changed command line, a changed entry, another TPM or the live system', async () => {
    const { disk, tpm } = lab.paths('m1')
    const boot = async (options: Parameters<VmLab['start']>[1], pattern: RegExp): Promise<string> => {
      await lab.cut('m1')
      const watch = watchConsole(lab, 'm1')
      await lab.start('m1', options)
      const said = await watch(new RegExp(`${pattern.source}|disk unlocked`, 'i'))
      expect(said).not.toContain('disk unlocked')
      return said
    }
    await boot({ oemString: 'io.systemd.stub.kernel-cmdline-extra=systemd.debug_shell' }, /locked: .*PCR 12/)
    await lab.cut('m1')
    renameSync(tpm, `${tpm}.own`)
    await boot({}, /locked: this is not the TPM/)
    await lab.cut('m1')
    rmSync(tpm, { recursive: true })
    renameSync(`${tpm}.own`, tpm)

    const other = inLab('other.raw')
    execFileSync('cp', ['--sparse=always', disk, other])
    const entry = readFileSync(join(imageOf('signed-next'), 'installed.efi'))
    entry.write('panic=6', entry.indexOf('panic=5'))
    const target = `::/EFI/Linux/muster_${versionOf('signed-next')}.efi`
    writeFileSync(inLab('changed.efi'), entry)
    execFileSync('mcopy', ['-o', '-i', `${other}@@1M`, inLab('changed.efi'), target], {
      env: { ...process.env, MTOOLS_SKIP_CHECK: '1' },
    })
    await boot({ disk: other }, /Error loading .*: (access denied|security violation)/)

    await lab.cut('m1')
    truncateSync(other, 0)
    truncateSync(other, 2 ** 20)
    copyFileSync(isoOf('signed-next'), lab.state.settings.iso)
    await boot({ disk: other, otherDisk: disk }, /stays a live system/)
    const said = await vmUntil(lab, 'the live system answers', 120, () =>
      tryToUnseal('signed-next', 'vda5').catch(() => undefined),
    )
    expect(said).toContain('(PCR 11)')
    await lab.cut('m1')
  })

  it('is erased by destroying its keys', async () => {
    await switchOn()
    await shell('muster machine reset --level erase --force --timeout 1s')
    const said = await reboot(/is erased; powering off/)
    const times = [...said.matchAll(/\[ *([\d.]+)\] muster: (?:erasing|.* is erased)/g)].map((found) =>
      Number(found[1]),
    )
    process.stdout.write(`erased in ${(times.at(-1)! - times[0]!).toFixed(1)} s\n`)
    await isOff('m1')
    expect(
      spawnSync('grep', ['-qE', 'muster-tpm2","keyslots|"type":"luks2"', lab.paths('m1').disk]).status,
    ).toBe(1)
  })
})

async function switchOn(): Promise<void> {
  if (hasPower(lab.machines[0]!)) return
  const watch = watchConsole(lab, 'm1')
  await lab.start('m1')
  await watch(isGood)
  await answers()
}

/** A boot can be good before the guest agent runs. */
async function answers(): Promise<void> {
  await vmUntil(lab, 'the guest agent answers', 120, () =>
    mustExec(lab, 'm1', ['true']).catch(() => undefined),
  )
}

async function reboot(pattern: RegExp): Promise<string> {
  await answers()
  const watch = watchConsole(lab, 'm1')
  await restart(lab, 'm1')
  return watch(pattern, 480)
}

function isOff(machine: string): Promise<true> {
  return vmUntil(
    lab,
    `${machine} is off`,
    240,
    () => !hasPower(lab.machines.find((one) => one.name === machine)!) || undefined,
  )
}

/** Runs the initrd's request to the TPM as root, with the signature of an installed image. Returns why it fails. */
async function tryToUnseal(variant: VariantName, partition: string): Promise<string> {
  const signature = sectionContent(readFileSync(join(imageOf(variant), 'installed.efi')), '.pcrsig')!
  const script = readFileSync(new URL('../../src/os/image/initrd/unlock.sh', import.meta.url), 'utf8')
  const attempt = `top='' part=${partition}\n${script}
chroot() { shift; "$@"; }; mkdir -p $work; signatures=$work/signature.json
echo '${Buffer.from(signature).toString()}' >$signatures; ask_tpm && echo unsealed || echo "$why"`
  return mustExec(lab, 'm1', ['busybox', 'sh', '-c', attempt])
}

async function digestOfImages(): Promise<string> {
  const disk = await createInstaller().openDisk(lab.paths('m1').disk, 'read')
  const { offset } = regionOf((await readTable(disk))!, partitionNames.config, disk)!
  const hash = createHash('sha1')
  // Up to the end of the LUKS2 header's metadata.
  for await (const part of readRegion(disk, { offset: 0, bytes: offset + 131_072 }, 2 ** 23))
    hash.update(part)
  await disk.close()
  return hash.digest('hex')
}

/** A real update of dbx, as fwupd makes it. */
async function revokeStranger(): Promise<void> {
  const read = (keys: 'next' | 'stranger', file: string): Buffer => readFileSync(join(keysOf(keys), file))
  const signer = {
    key: createPrivateKey(read('next', 'KEK.key')),
    certificate: new X509Certificate(read('next', 'KEK.cer')),
  }
  const lists = certificateList(new X509Certificate(read('stranger', 'db.cer')))
  const update = signUpdate('dbx', lists, { signer, time: new Date(), mode: 'append' })
  const bytes = Buffer.concat([Buffer.from([0x67, 0, 0, 0]), update]).toString('base64')
  const path = `/sys/firmware/efi/efivars/dbx-${keyVendors.dbx}`
  await shell(`echo ${bytes} | base64 -d >/run/dbx; dd if=/run/dbx of=${path} bs=64k conv=notrunc`)
}
