import { randomUUID } from 'node:crypto'

/** Wraps a command in a systemd unit: the agent's may not create setgid directories, and outranks all pods. */
export function inOwnUnit(
  command: readonly string[],
  properties: readonly string[],
): { readonly unit: string; readonly command: readonly string[] } {
  const unit = `muster-volume-${randomUUID()}.service`
  const settings = ['UMask=0077', 'OOMScoreAdjust=1000', ...properties]
  const start = [
    'systemd-run',
    `--unit=${unit}`,
    '--quiet',
    '--wait',
    '--pipe',
    '--collect',
    `--setenv=PATH=${process.env['PATH']}`,
  ]
  return { unit, command: [...start, ...settings.map((one) => `--property=${one}`), '--', ...command] }
}
