import { dataPathOf, flagValueFault, secretFlagAdvice } from '../../config/index.ts'
import { MusterError } from '../../errors/index.ts'
import { persistentPaths, systemPaths } from '../../os/model/layout.ts'
import type { SpecChange } from '../spec-changes.ts'

// The values of k3s flags in a change of the spec. Those that the cluster has already do not block other changes.

function flagOf({ key }: SpecChange): string {
  return /^k3s\.(?:server|agent)Args\.(.+?)\+?$/.exec(key)?.[1] ?? ''
}

function valuesOf(values: unknown): readonly string[] {
  return Array.isArray(values) ? values.map(String) : []
}

/** Throws ERR_SPEC_INVALID for a new value at which k3s or the kubelet would exit. */
export function refuseFlagValues(changes: readonly SpecChange[]): void {
  for (const change of changes) {
    const added = valuesOf(change.to).filter((value) => !valuesOf(change.from).includes(value))
    for (const fault of added.flatMap((value) => flagValueFault(flagOf(change), value) ?? [])) {
      if (fault.severity === 'warning') continue
      const detail = `${change.key}: ${fault.message}. ${fault.suggestion ?? ''}`.replace(/\.? ?$/, '')
      throw new MusterError('ERR_SPEC_INVALID', { path: 'the spec', detail })
    }
  }
}

/** What may be wrong with the values of a flag, depending on the version of k3s or on the mounts of the nodes. */
export function flagWarnings(flag: string, values: unknown): readonly string[] {
  const onDisk = [systemPaths.persistent, ...persistentPaths]
  return valuesOf(values).flatMap((value) => {
    const data = dataPathOf(flag, value)
    if (data === undefined) return flagValueFault(flag, value)?.message ?? []
    return onDisk.some((directory) => `${data.path}/`.startsWith(`${directory}/`))
      ? []
      : `on a machine that runs muster's image, ${data.holds} would be lost at each reboot, unless \`install.bind_mounts\` or /etc/fstab puts ${data.path} on a disk`
  })
}

/** A change to show, with `(hidden)` for the values of a flag that holds a secret. */
export function withoutFlagSecrets(change: SpecChange): SpecChange {
  if (secretFlagAdvice(flagOf(change)) === undefined) return change
  const hide = (values: unknown): unknown =>
    values === undefined ? undefined : valuesOf(values).map(() => '(hidden)')
  return { ...change, from: hide(change.from), to: hide(change.to) }
}
