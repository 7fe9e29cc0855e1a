import { overlayDeviceName } from '../../core/k3s/files.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { systemPaths } from '../model/layout.ts'

// The agent's units for the Debian package. They are the image's units, without what orders them into its early boot.

/** The agent starts only once it has a configuration file. */
export const configuredLines: readonly string[] = [
  'ConditionPathExistsGlob=|/etc/muster/*.yaml',
  'ConditionPathExistsGlob=|/etc/muster/*.yml',
]

/**
 * Text of `muster.service`. systemd restarts the agent whenever it exits or hangs. Stopping it neither stops k3s, which
 * has its own unit, nor removes the overlay device.
 */
export function agentUnit(): string {
  const unit = embeddedText(new URL('../rootfs/usr/lib/systemd/system/muster.service', import.meta.url))
  return withoutEarlyBoot(unit, ['After=network.target', ...configuredLines])
}

/**
 * Text of `muster-device.service`, which creates the overlay device before k3s starts. The k3s configuration names the
 * device, and after a power loss systemd may start k3s before the agent is ready. Stopping the unit removes nothing.
 */
export function deviceUnit(device: string, unitLines: readonly string[] = []): string {
  const unit = embeddedText(
    new URL('../rootfs/usr/lib/systemd/system/muster-device.service', import.meta.url),
  )
  return withoutEarlyBoot(unit, unitLines).replaceAll(overlayDeviceName, device)
}

/** Replaces the lines from `DefaultDependencies=no` through the condition that excludes a live system. */
function withoutEarlyBoot(unit: string, replacement: readonly string[]): string {
  const lines = unit.split('\n')
  const first = lines.indexOf('DefaultDependencies=no')
  const last = lines.indexOf(`ConditionPathExists=!${systemPaths.live}`)
  if (first === -1 || last < first) throw new Error('the unit has no block of early-boot lines')
  return lines.toSpliced(first, last - first + 1, ...replacement).join('\n')
}

/** The forwarder's units by their names. `muster.service` wants the socket, which starts the service. */
export function forwarderUnits(): Readonly<Record<string, string>> {
  return {
    'muster-forwarder.socket': embeddedText(
      new URL('../rootfs/usr/lib/systemd/system/muster-forwarder.socket', import.meta.url),
    ),
    'muster-forwarder.service': embeddedText(
      new URL('../rootfs/usr/lib/systemd/system/muster-forwarder.service', import.meta.url),
    ),
  }
}
