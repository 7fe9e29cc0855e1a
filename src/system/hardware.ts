import { existsSync, readdirSync } from 'node:fs'
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { readIfPossible } from './files.ts'
import { machineMarks } from './machine-marks.ts'

/** What the rules under `machines:` can match. What is unknown is empty. */
export interface Hardware {
  readonly serial: string
  /** The vendor and the product. */
  readonly model: string
  /** The asset tag that its owner has set in the firmware. */
  readonly assetTag: string
  /** `amd64` or `arm64`. */
  readonly arch: string
  /** As it is sold, without what the firmware and the kernel keep for themselves. */
  readonly memoryGB: number
  readonly macs: readonly string[]
  /** Such as `pci:10de:2204` and `usb:05e0:1200`. */
  readonly devices: readonly string[]
  /** The node's name, or its hostname until it has one. */
  readonly name: string
}

/** In the state directory: the `Hardware` that the agent has seen. */
export const hardwareFile = 'hardware.json'

/** Of each list. Randomised addresses and borrowed devices must not make it grow forever. */
export const hardwareListMax = 256

/** What firmware says when its maker has left a field as it was. */
const placeholder =
  /^(|(.)\2*|0?123456789.*|n\/?a|none|unknown|empty|invalid|default string|not (specified|applicable|available)|no asset (tag|information)|to be filled.*|(system|chassis|base ?board) (serial|product|manufacturer|asset).*|asset-1234567890|type\d.*)$/i

/**
 * This machine, with everything that it has had since it was installed: a memory module that fails, or a device that is
 * slow to appear, must not turn it into another machine.
 */
export function readHardware(root: string, stateDirectory: string): Hardware {
  const now = presentHardware(root)
  const earlier = parsed(readIfPossible(join(root, stateDirectory, hardwareFile)))
  const isSame =
    earlier?.serial === now.serial &&
    (now.serial !== '' || now.macs.length === 0 || now.macs.some((mac) => earlier.macs.includes(mac)))
  // A disk that was moved into another machine is still the same node.
  if (!isSame) return { ...now, name: earlier?.name || now.name }
  const both = (key: 'macs' | 'devices'): readonly string[] =>
    [...new Set([...now[key], ...earlier[key]])].slice(0, hardwareListMax).toSorted()
  return {
    ...now,
    memoryGB: Math.max(now.memoryGB, earlier.memoryGB),
    macs: both('macs'),
    devices: both('devices'),
    name: earlier.name || now.name,
  }
}

function parsed(text = ''): Hardware | undefined {
  try {
    const { macs, devices, ...rest } = JSON.parse(text) as Hardware
    return { ...rest, macs: [...macs], devices: [...devices] }
  } catch {
    return undefined
  }
}

function presentHardware(root: string): Hardware {
  const line = (path: string): string =>
    (readIfPossible(join(root, path)) ?? '')
      .replaceAll(/[\p{Cc}\s]+/gu, ' ')
      .trim()
      .slice(0, 64)
  const first = (...paths: readonly string[]): string =>
    paths.map(line).find((text) => !placeholder.test(text)) ?? ''
  const below = (path: string): readonly string[] =>
    existsSync(join(root, path)) ? readdirSync(join(root, path)).map((name) => `${path}/${name}`) : []
  const onBus = (bus: string, ...files: readonly string[]): readonly string[] =>
    below(`/sys/bus/${bus}/devices`)
      .map((device) => [bus, ...files.map((file) => line(`${device}/${file}`).replace('0x', ''))].join(':'))
      .filter((id) => !id.endsWith(':'))
  const [dmi, tree] = ['/sys/class/dmi/id', '/sys/firmware/devicetree/base']
  const vendor = first(`${dmi}/sys_vendor`, `${dmi}/board_vendor`)
  const product = first(`${dmi}/product_name`, `${dmi}/board_name`, `${tree}/model`)
  const kibibytes = /MemTotal: (\d+)/.exec(line('/proc/meminfo'))?.[1]
  const macs = below('/sys/class/net')
    .filter((link) => existsSync(join(root, link, 'device')))
    // A bond gives all its cards one address.
    .map((link) => first(`${link}/bonding_slave/perm_hwaddr`, `${link}/address`).toLowerCase())
  return {
    serial: first(`${dmi}/product_serial`, `${dmi}/board_serial`, `${tree}/serial-number`),
    model: product.startsWith(vendor) ? product : `${vendor} ${product}`.trim(),
    assetTag: first(`${dmi}/chassis_asset_tag`),
    arch: process.arch === 'x64' ? 'amd64' : process.arch,
    memoryGB: soldSize((kibibytes === undefined ? totalmem() : 1_024 * Number(kibibytes)) / 2 ** 30),
    macs: [...new Set(macs.filter((mac) => /[1-9a-f]/.test(mac)))].slice(0, hardwareListMax).toSorted(),
    devices: [...new Set([...onBus('pci', 'vendor', 'device'), ...onBus('usb', 'idVendor', 'idProduct')])]
      .slice(0, hardwareListMax)
      .toSorted(),
    name: line('/proc/sys/kernel/hostname') || line('/etc/hostname'),
  }
}

/** Linux reports 3.7 GiB of 4, and 13.5 of 16 beside a graphics unit. */
function soldSize(gibibytes: number): number {
  const step = Math.max(1, 2 ** Math.floor(Math.log2(gibibytes)) / 2)
  return step * Math.ceil(gibibytes / step)
}

/** Lets the rules in these configuration files match the machine below `root`. */
export function onMachine<Source extends object>(
  sources: readonly Source[],
  root: string,
): (Source & { readonly hardware: (stateDirectory: string) => Hardware })[] {
  return sources.map((source) => ({ ...source, hardware: (directory) => readHardware(root, directory) }))
}

/** The same for the files in effect, with the hardware for which they were applied: a device may have come since. */
export function asApplied<Source extends object>(
  sources: readonly Source[],
  root: string,
): ReturnType<typeof onMachine<Source>> {
  const applied = parsed(readIfPossible(join(root, machineMarks.hardware)))
  return applied
    ? sources.map((source) => ({ ...source, hardware: () => applied }))
    : onMachine(sources, root)
}
