// Runs `muster netboot ISO` in a network of its own, against the clients that the initrd uses.
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { appendToIso } from '../../../src/apps/iso-pack.ts'
import { headerOf } from '../../../src/apps/pack.ts'
import { networkIdOf } from '../../../src/client/apps/delivery.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { openLan } from '../../../src/os/netboot/lan.ts'
import { sha256 } from '../../../src/system/sha256.ts'
import { imageToolsLacking } from '../../support/image-tools.ts'
import { canNetns, createNetLab, type NetLab } from '../../support/netns.ts'
import { skipNote } from '../../support/skip-note.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { discover } from './packets.ts'
import { smallIso } from './small-iso.ts'

const hasClients = ['busybox', 'curl'].every((name) => spawnSync('which', [name]).status === 0)
const lacking = canNetns && hasClients ? imageToolsLacking : 'needs root, busybox and curl'
const main = new URL('../../../src/cli/main.ts', import.meta.url).pathname
const { token } = newNetwork({ name: 'shop' })
const config = `muster: {token: ${token}}`
const layer = randomBytes(1_000_001)
const request = {
  networkId: networkIdOf(token),
  name: 'shop',
  serial: 0,
  backsUp: true,
  action: { kind: 'remove' },
} as const
const apps = {
  head: {
    apps: [{ kind: 'request', request, signer: 'a'.repeat(64), signature: 'a'.repeat(128) }],
    image: null,
  },
  chunks: [{ id: sha256(layer), bytes: layer.length }],
  read: async () => layer,
} as const
const url = 'http://10.9.0.1:4712'
const macOf = (host: number) => `02:00:00:00:00:0${host}`

/** Broadcasts packets, and prints the first reply. */
const firmware = `const socket = require('node:dgram').createSocket('udp4').bind(68, () => {
  socket.setBroadcast(true)
  for (const hex of process.argv.slice(1)) socket.send(Buffer.from(hex, 'hex'), 67, '255.255.255.255')
}).on('message', (reply) => process.stdout.write(reply, () => process.exit()))`

describe.skipIf(lacking !== '')(`muster netboot ISO${skipNote(lacking)}`, () => {
  let directory = ''
  let lab: NetLab
  let media: ReturnType<typeof smallIso>
  const patience = { timeout: 30_000 * timeFactor }
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'muster-netboot-'))
    media = smallIso(directory, config, 9_000_001)
    await appendToIso(media.iso, apps)
    lab = await createNetLab(
      'boot',
      [1, 2, 3, 4].map((n) => ({ ipv4: `10.9.0.${n}/24`, defaultRoute: n > 1 })),
    )
    for (const host of [1, 2, 3]) lab.host(host).ip('link', 'set', 'eth0', 'address', macOf(host))
  })
  afterAll(async () => {
    await lab.close()
    rmSync(directory, { recursive: true })
  })
  const on = (host: number, ...words: string[]) => {
    const { stdout, stderr } = spawnSync('ip', ['netns', 'exec', lab.host(host).name, ...words], {
      ...patience,
      encoding: 'latin1',
      maxBuffer: 2e7,
    })
    return stdout || stderr
  }
  const serve = async (...flags: string[]) => {
    const server = lab.host(0).node(main, 'netboot', media.iso, ...flags)
    await expect.poll(() => server.stderr, patience).toContain('Waiting for')
    return server
  }
  const tftp = (host: number, file: string, ...server: string[]) =>
    on(host, 'busybox', 'tftp', '-g', '-r', file, '-l', '-', ...server)
  const fetchConfig = (host: number, mac = macOf(host)) =>
    on(host, process.execPath, main, 'machine', 'fetch-config', url, mac, `--apps=${directory}/apps`)
  const isFile = (text: string, name: string) =>
    text === readFileSync(join(directory, 'muster', name), 'latin1')

  it('serves a named machine once, and neither a stranger nor an installed machine', async () => {
    const server = await serve('--mac', '02-00-00-00-00-01,0200.0000.0002')
    expect(server.stderr).toContain('dhcp-boot=tag:muster-pxe,netboot.efi,,10.9.0.1')
    expect(on(0, process.execPath, main, 'netboot', media.iso)).toMatch(/port 4712 is in use[^]*ERR_NETBOOT/)
    const packets = [
      Buffer.from('noise'),
      discover(macOf(3)),
      discover(macOf(1), 'PXEClient', 11),
      discover(macOf(1), 'HTTPClient', 16),
    ]
    expect(
      on(1, process.execPath, '-e', firmware, ...packets.map((packet) => packet.toString('hex'))),
    ).toContain(`${url}/netboot.efi`)
    await expect
      .poll(() => server.stderr, patience)
      .toContain('it boots as aarch64, and the image is for UEFI on x86_64')

    expect(isFile(tftp(1, 'netboot.efi', '10.9.0.1'), 'netboot.efi')).toBe(true)
    expect(tftp(1, `${media.imageId}/new/${macOf(1)}`, '224.0.0.1', '4712')).toBe(`${url} named\n`)
    on(1, 'sh', '-c', `curl --noproxy '*' -s ${url}/root.img | head -c 1`)
    expect(isFile(on(1, 'busybox', 'wget', '-Y', 'off', '-qO-', `${url}/root.img`), 'root.img')).toBe(true)
    for (const path of ['config.yaml', 'config', '../muster/config.yaml']) {
      expect(on(1, 'curl', '--noproxy', '*', '-si', '--path-as-is', `${url}/${path}`)).toContain('404')
      expect(tftp(1, path, '10.9.0.1')).toContain('no such file')
    }
    expect(fetchConfig(3)).toContain('not named with --mac')
    expect(fetchConfig(3, macOf(1))).toContain(`came from ${macOf(3)}`)
    expect(on(1, 'curl', '--noproxy', '*', '-siXPOST', `${url}/apps?recipient=age1`)).toContain('403')
    expect(fetchConfig(1)).toBe(config)
    expect(sha256(readFileSync(join(directory, 'apps')))).toBe(sha256(Buffer.concat([headerOf(apps), layer])))
    await expect.poll(() => server.stderr, patience).toContain(`${macOf(1)}  served: got the applications`)
    expect(fetchConfig(1)).toContain('already got the configuration')

    tftp(2, `${media.imageId}/installed/${macOf(2)}`, '224.0.0.1', '4712')
    for (const host of [1, 2, 3]) expect(tftp(host, 'netboot.efi', '10.9.0.1')).toContain('no such file')
    await server.kill()
  })

  it("keeps the applications from another site's machines", async () => {
    const other = newNetwork({ name: 'other' }).token
    writeFileSync(join(directory, 'other.yaml'), `#cloud-config\nmuster: {token: ${other}}`)
    const server = await serve('--config', join(directory, 'other.yaml'))
    expect(server.stderr).toContain('are for another site')
    expect([fetchConfig(1), readFileSync(join(directory, 'apps')).length]).toEqual([
      expect.stringContaining(other),
      0,
    ])
    await server.kill()
  })

  it('ends with its time', async () => {
    const server = await serve('--for', '1s')
    await expect
      .poll(() => [server.child.exitCode, server.stderr], patience)
      .toEqual([0, expect.stringContaining('its time is over')])
  })
})

it('serves one link, and neither pods nor the machine itself', () => {
  const link = (address: string) =>
    [{ family: 'IPv4', address, cidr: `${address}/24`, internal: false }] as never
  const links = { eth0: link('192.0.2.1'), cni0: link('10.42.0.1'), muster0: link('10.144.0.1') }
  const lan = openLan('', links)
  expect(['192.0.2.9', '192.0.2.1', '10.42.0.9', ''].map((each) => lan.has(each))).toEqual([
    true,
    false,
    false,
    false,
  ])
  expect(() => openLan('', { ...links, wlan0: link('198.51.100.1') })).toThrow('several networks')
  expect(() => openLan('eth1', links)).toThrow('no interface eth1')
})
