import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { formatDiagnostic, readConfig, withoutSecrets } from '../../../src/config/index.ts'
import { applyEarly } from '../../../src/os/boot/apply.ts'
import { observeNetwork } from '../../../src/os/boot/observe-network.ts'
import { readIfThere } from '../../../src/os/boot/rooted-files.ts'
import { wifiState } from '../../../src/os/boot/wifi.ts'
import { baselineOf, judgeHealth } from '../../../src/os/model/health.ts'
import { DirectoryMachine } from './directory-machine.ts'

let machine: DirectoryMachine | undefined
afterEach(() => machine && rmSync(machine.root, { recursive: true, force: true }))

async function boot(wifi: object, hasWifi = true) {
  machine = new DirectoryMachine()
  if (hasWifi) machine.file('/usr/sbin/wpa_supplicant', '')
  machine.file('/config/cloud-config/site.yaml', JSON.stringify({ wifi }))
  const { problems } = await applyEarly(machine)
  return { root: machine.root, problems, file: readIfThere(machine.root, '/run/muster/wifi.conf') }
}

it("derives the key of IEEE 802.11's test vector, into a file for root alone", async () => {
  const { root, file } = await boot({ ssid: 'IEEE', password: 'password', country: 'de' })
  expect(file).toMatch(
    /country=DE\n[^]*psk=f42c6fc52df0ebef9ebb4b90b38a5f902e83fe1b135a70e23aed762e9710a12e\n/,
  )
  expect(statSync(join(root, '/run/muster/wifi.conf')).mode & 0o777).toBe(0o600)
  expect(wifiState(root)).toContain('no wireless card found')
})

it('keeps a name and a password from becoming settings', async () => {
  const { file } = await boot({ ssid: 'a"\nkey_mgmt=NONE', password: '"}# äöü \\' })
  expect(file).toMatch(/^ssid=[\da-f]+$/m)
  expect(file).not.toMatch(/NONE|["#\\]/)
})

it('says that an image has no Wi-Fi', async () => {
  const { problems } = await boot({ ssid: 'a' }, false)
  expect(problems).toContainEqual({
    where: 'wifi',
    severity: 'error',
    message: expect.stringContaining('--wifi'),
  })
})

it.each(['hunter2', '0123456789', 'a long enough secret'])('never shows the password %s', (password) => {
  const { config, diagnostics } = readConfig(
    [{ path: 'site.yaml', text: `wifi:\n  ssid: a\n  password: ${password}\n` }],
    'machine',
  )
  const shown = JSON.stringify([
    withoutSecrets(config),
    diagnostics.map((each) => formatDiagnostic(each, { colour: false })),
  ])
  expect(shown).toContain('password')
  expect(shown).not.toContain(password.slice(1))
  expect(config?.machine.wifi?.password ?? password).toBe(password)
})

it.each([[[]], [['peer']]])(
  'counts a lost wireless link against a boot, unlike a cable (peers: %j)',
  (connected) => {
    const link = (machine = new DirectoryMachine())
    const observe = (carrier: string, peers: string[]) => {
      for (const [name, text] of Object.entries({ device: '', flags: '0x1003', carrier }))
        link.file(`/sys/class/net/a/${name}`, text)
      const agent = {
        connected: peers,
        answering: [],
        k3sReady: false,
        servers: 0,
        serversAlive: 0,
        waiting: '',
      }
      return { ...observeNetwork(link.root), configured: true, mounts: [], wallClock: 0, agent }
    }
    const verdict = () => judgeHealth(observe('0', []), baselineOf(observe('1', connected))).verdict
    expect(verdict()).toBe('excused')
    link.file('/sys/class/net/a/phy80211', '')
    expect(verdict()).toBe('waiting')
  },
)
