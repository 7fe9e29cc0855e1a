// Proves on real firmware, systemd and networkd that a rule matches a serial number, that the plan's LAN address and route
// arrive without DHCP, and that the agent's unit may run its probes.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { isoOf } from './support/images.ts'
import { installFromHere } from './support/installed-lab.ts'
import { vmUntil } from './support/machines.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { shell, steppedLab } from './support/stepped-lab.ts'

const more = 'machines: [{name: office, match: {serial: PF3K2X}, hostname: office, location: on the shelf}]\n'
const lan = '  lan: {addresses: 192.0.2.11-192.0.2.19, gateway: 192.0.2.1, dns: [192.0.2.53]}\n'

describe.skipIf(isSkipped)(`unlike machines without DHCP${skipNote}`, () => {
  const lab = steppedLab('unlike', () => ({
    nodes: 2,
    iso: isoOf('a'),
    k3s: false,
    network: 'link-local',
    more,
  }))
  const shows = (machine: string, script: string, pattern: RegExp): Promise<string> =>
    vmUntil(
      lab,
      `${machine} shows ${pattern}`,
      240,
      async () => pattern.exec(await shell(lab, machine, `${script} || true`))?.[0],
    )

  it('match a serial number, and get their addresses through networkd', async () => {
    const config = join(lab.state.directory, 'config.yaml')
    writeFileSync(config, readFileSync(config, 'utf8').replace('\nmuster:\n', `\nmuster:\n${lan}`))
    installFromHere(lab, isoOf('a'))
    await lab.start('m1', { serial: 'PF3K2X' })
    await lab.start('m2', { serial: 'Default string' })
    expect(
      await shell(lab, 'm1', 'while ! systemctl -q is-active muster-early; do sleep 1; done; uname -n'),
    ).toBe('office\n')
    const addresses = []
    for (const name of ['m1', 'm2'])
      addresses.push(await shows(name, 'ip -4 address', /(?<=inet )192\.0\.2\.1\d(?=\/24)/))
    expect(addresses.toSorted()).toEqual(['192.0.2.11', '192.0.2.12'])
    await shell(lab, 'm1', `ping -c 1 -w 120 ${addresses[1]}`)
    expect(await shell(lab, 'm2', 'ip route; resolvectl dns')).toMatch(
      /default via 192\.0\.2\.1 [^]*192\.0\.2\.53/,
    )
    await shows('m2', 'muster get machines', /office .*QEMU.* PF3K2X .* office\n/)
  })

  it('give way to a squatter, and probe the hardware from within the unit', async () => {
    const address = await shows('m2', 'ip -4 address', /192\.0\.2\.1\d(?=\/24)/)
    await shell(
      lab,
      'm1',
      `ip address add ${address}/32 dev $(ip -o link | grep -oE '\\ben[a-z0-9]+' | head -n 1)`,
    )
    await shows('m2', 'muster get conditions', /LanAddress +false +Taken/i)
    await shows('m1', 'muster get machines', /QEMU.*\n.*QEMU/)
    expect(await shell(lab, 'm1', 'smartctl --version; muster node locate --for 2')).toMatch(
      /smartctl 7[^]*on the shelf, QEMU[^]*the speaker/,
    )
    expect(await shell(lab, 'm1', 'muster get controllers; systemctl --failed')).not.toMatch(
      /failing|\.service/,
    )
  })
})
