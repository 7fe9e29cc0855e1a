// Proves that a node installs empty machines by PXE and by UEFI HTTP boot, with real firmware, and only inside a window.
import { randomBytes } from 'node:crypto'
import { copyFileSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { appendToIso } from '../../src/apps/iso-pack.ts'
import { machineMac } from '../../src/lab/vm/addresses.ts'
import { updateVmState } from '../../src/lab/vm/state.ts'
import { addMachine } from '../../src/lab/vm/up.ts'
import { sha256 } from '../../src/system/sha256.ts'
import { checkRootWithZstd } from './netboot/zstd.ts'
import { watchConsole } from './support/console.ts'
import { isoOf } from './support/images.ts'
import { installFromHere } from './support/installed-lab.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { isGood, shell, steppedLab } from './support/stepped-lab.ts'

describe.skipIf(isSkipped)(`network boot from a node${skipNote}`, () => {
  const lab = steppedLab('netboot', () => ({ nodes: 1, iso: isoOf('a'), k3s: false, memoryMiB: 1_536 }))
  const signed = (machine: string, command: string) =>
    shell(
      lab,
      machine,
      `umask 077; echo '${readFileSync(join(lab.state.directory, 'operator.key'), 'utf8').trim()}' >/run/operator.key
muster ${command} --operator-key /run/operator.key`,
    )
  const powerOn = async (machine: string, netboot?: 'PXE' | 'HTTP') => {
    if (!lab.machines.some(({ name }) => name === machine)) await addMachine(lab.name, false)
    await lab.cut(machine)
    const shows = watchConsole(lab, machine)
    await lab.start(machine, netboot && { netboot })
    return shows
  }
  const expectNoBoot = async (machine: string) => {
    const shows = await powerOn(machine, 'PXE')
    expect(await shows(/PXE-E16: No valid offer|initrd started/)).not.toContain('initrd started')
    await lab.cut(machine)
    expect(statSync(lab.paths(machine).disk).blocks).toBeLessThanOrEqual(8)
  }
  const expectJoin = async (machine: string, netboot: 'PXE' | 'HTTP') => {
    const installing = await powerOn(machine, netboot)
    const log = await installing(/muster install: (done|.*ERR_)|this boot has failed/, 400)
    expect(log).toContain('muster install: done')
    expect(log).toMatch(netboot === 'PXE' ? /starting Boot.*PXEv4/ : /starting Boot.*HTTPv4/)
    // The firmware would first try every protocol of the network again, for minutes.
    const booting = await powerOn(machine)
    await booting(/muster: role: /)
    await booting(isGood)
    const [, address] = /muster: role: \S+ \S+ ([\d.]+)/.exec(lab.console(machine))!
    expect(await shell(lab, 'm1', 'muster get addresses')).toContain(address)
  }

  it('starts as a site of one that admits by voucher, and whose token was rotated', async () => {
    installFromHere(lab, isoOf('a'))
    const shows = await powerOn('m1')
    await shows(isGood)
    await shows(/muster: plan: /)
    await signed('m1', 'admission voucher')
    await signed('m1', 'token rotate')
    expect(await shell(lab, 'm1', 'muster netboot status')).toContain('No window is open')
  })

  it('gives nothing before a window', () => expectNoBoot('m2'))

  it('installs a machine by PXE, which joins', async () => {
    expect(await signed('m1', 'netboot open --machines 1 --for 2h')).toContain('Waiting for 1 machine')
    await expectJoin('m2', 'PXE')
    const status = await shell(lab, 'm1', 'muster netboot status; muster events')
    expect(status).toContain('all its machines were served')
    expect(status).toContain(`booted the machine ${machineMac(2)}`)
  })

  it('gives nothing after the window', () => expectNoBoot('m3'))

  it('lets that machine install another by HTTP, which joins', async () => {
    await signed('m2', `netboot open --mac ${machineMac(3)} --for 2h`)
    await expectJoin('m3', 'HTTP')
    await lab.cut('m2')
  })

  it('does not install an installed machine again, and then ignores it', async () => {
    await lab.cut('m3')
    await signed('m1', 'netboot open --machines 1 --for 2h')
    const written = statSync(lab.paths('m3').disk).mtimeMs
    const shows = await powerOn('m3', 'PXE')
    await shows(/already installed: rebooting[^]*PXE-E16: No valid offer/)
    await lab.cut('m3')
    expect(statSync(lab.paths('m3').disk).mtimeMs).toBe(written)
    expect(await shell(lab, 'm1', 'muster netboot status')).toMatch(
      /Waiting for 1 machine[^]*ignored +it is already installed/,
    )
    expect(await shell(lab, 'm1', 'muster netboot close; ss -lntu')).not.toMatch(/:(67|69|4011|4712) /)
  })

  it("serves an ISO, whose applications reach the new machine's installer", async () => {
    const [iso, layer] = [join(lab.state.directory, 'apps.iso'), randomBytes(2_000_000)]
    copyFileSync(join(lab.state.directory, 'muster.iso'), iso)
    const chunks = [{ id: sha256(layer), bytes: layer.length }]
    await appendToIso(iso, { head: { apps: [], image: null }, chunks, read: async () => layer })
    await lab.insert('m1', iso)
    await shell(
      lab,
      'm1',
      `until drive=$(for each in /dev/sr*; do ! head -c 40000 $each | grep -aq 'muster apps' || echo $each; done | grep .); do sleep 1; done
      cp "$drive" /var/lib/rancher/apps.iso
      systemd-run -u serving muster netboot /var/lib/rancher/apps.iso --machines 1
      until journalctl -u serving | grep -E 'Waiting for|Failed with'; do sleep 1; done`,
    )
    // Above 3 GiB, the initrd sizes its download area by another rule.
    await addMachine(lab.name, false)
    updateVmState(lab.name, (state) => ({
      ...state,
      machines: state.machines.map((each) =>
        each.name === 'm4' ? { ...each, settings: { ...state.settings, memoryMiB: 4_096 } } : each,
      ),
    }))
    const installing = await powerOn('m4', 'PXE')
    const log = await installing(/muster install: (done|.*ERR_)|this boot has failed/, 400)
    expect(log).toMatch(/copying the applications[^]*muster install: done/)
    expect(log).not.toContain('the applications were not')
  })
})

it.skipIf(isSkipped)(`a root with modules in zstd boots by PXE${skipNote}`, () => checkRootWithZstd())
