import { pbkdf2Sync } from 'node:crypto'
import type { MachineConfig } from '../../config/index.ts'
import type { Action } from './actions.ts'
import { problem } from './actions.ts'
import { exists, namesIn, readIfThere } from './rooted-files.ts'

// udev starts muster-wifi@.service for each wireless card. It runs wpa_supplicant if this configuration exists.

/** Only an image that was built with `--wifi` has it. */
export const wpaSupplicant = '/usr/sbin/wpa_supplicant'

const configPath = '/run/muster/wifi.conf'
/** The service keeps the state of each card there, in a file with its name. */
const stateDirectory = '/run/muster/wifi'

export function planWifi(wifi: MachineConfig['wifi'], has: (path: string) => boolean): readonly Action[] {
  if (wifi === undefined) return []
  if (!has(wpaSupplicant))
    return [problem('wifi', 'this image has no Wi-Fi: build it with `muster image build --wifi`')]
  const { ssid, password, country, hidden } = wifi
  const lines = [
    'ctrl_interface=/run/wpa_supplicant',
    'p2p_disabled=1',
    // Both ways to derive a WPA3 key: 6 GHz allows only the newer one.
    'sae_pwe=2',
    ...(country === undefined ? [] : [`country=${country.toUpperCase()}`]),
    'network={',
    `ssid=${hex(ssid)}`,
    `scan_ssid=${hidden ? 1 : 0}`,
    ...keyLines(ssid, password),
    '}',
  ]
  return [{ kind: 'file', reason: 'wifi', path: configPath, content: `${lines.join('\n')}\n`, mode: 0o600 }]
}

function keyLines(ssid: string, password: string | undefined): readonly string[] {
  if (password === undefined) return ['key_mgmt=NONE']
  // 64 digits are the WPA2 key itself, from which no WPA3 key follows.
  if (password.length === 64) return ['key_mgmt=WPA-PSK WPA-PSK-SHA256', 'ieee80211w=1', `psk=${password}`]
  return [
    'key_mgmt=SAE WPA-PSK WPA-PSK-SHA256',
    'ieee80211w=1',
    `psk=${pbkdf2Sync(password, ssid, 4_096, 32, 'sha1').toString('hex')}`,
    `sae_password=${hex(password)}`,
  ]
}

/** wpa_supplicant has no escapes in quoted text. */
function hex(text: string): string {
  return Buffer.from(text).toString('hex')
}

/** Whether each card is connected, or why not. Empty if no Wi-Fi is configured. */
export function wifiState(root: string): string {
  if (!exists(root, configPath)) return ''
  const cards = namesIn(root, stateDirectory).map(
    (card) => `${card}: ${readIfThere(root, `${stateDirectory}/${card}`)?.trim() ?? ''}`,
  )
  return cards.join('; ') || 'no wireless card found: the image may lack its driver or firmware'
}
